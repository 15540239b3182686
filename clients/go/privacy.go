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

// Set replaces both settings. An empty one is reset to [AudienceContacts].
func (s PrivacyService) Set(ctx context.Context, user string, privacy PrivacyUpdate) (Privacy, error) {
	return call[Privacy](ctx, s.c, http.MethodPut, userRoute(user).join("privacy"), privacy)
}
