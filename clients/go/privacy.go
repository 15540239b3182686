package rollcall

import (
	"context"
	"net/http"
)

// PrivacyService manages who can see a user's last-seen time and devices.
type PrivacyService struct{ c *Client }

// Get returns the user's privacy settings.
func (s PrivacyService) Get(ctx context.Context, user string) (Privacy, error) {
	return call[Privacy](ctx, s.c, http.MethodGet, userRoute(user).join("privacy"), nil)
}

// Set changes the given settings, and returns both. An empty one stays unchanged.
func (s PrivacyService) Set(ctx context.Context, user string, privacy PrivacyUpdate) (Privacy, error) {
	return call[Privacy](ctx, s.c, http.MethodPut, userRoute(user).join("privacy"), privacy)
}
