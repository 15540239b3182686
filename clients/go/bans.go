package rollcall

import (
	"context"
	"iter"
	"net/http"
	"time"
)

// BanOptions are the options of [UserService.Ban].
type BanOptions struct {
	ExpiresIn time.Duration // zero means never
}

// Ban disconnects the user and locks them out. Their data stays.
func (s UserService) Ban(ctx context.Context, user string, options BanOptions) (Ban, error) {
	body := struct {
		ExpiresIn int64 `json:"expires_in_s,omitzero"`
	}{seconds(options.ExpiresIn)}
	return call[Ban](ctx, s.c, http.MethodPut, userRoute(user).join("ban"), body)
}

// GetBan returns whether the user is banned, and until when.
func (s UserService) GetBan(ctx context.Context, user string) (Ban, error) {
	return call[Ban](ctx, s.c, http.MethodGet, userRoute(user).join("ban"), nil)
}

// ListBans iterates over the banned users, sorted by ID.
func (s UserService) ListBans(ctx context.Context) iter.Seq2[BannedUser, error] {
	return items[BannedUser](ctx, s.c, route{path: "/bans"}, "bans")
}

// Unban lifts the user's ban, if any.
func (s UserService) Unban(ctx context.Context, user string) error {
	return s.c.do(ctx, http.MethodDelete, userRoute(user).join("ban"), nil, nil)
}

// RevocationOptions are the options of [UserService.RevokeTokens].
type RevocationOptions struct {
	// KeepFor is how long old tokens are rejected. The default is forever.
	KeepFor time.Duration
	// IssuedBefore is the cutoff for iat, at most 300 s ahead. The default is the next full second.
	IssuedBefore time.Time
}

// RevokeTokens disconnects the user, and rejects the tokens that were issued so far. Newer tokens work.
func (s UserService) RevokeTokens(ctx context.Context, user string, options RevocationOptions) error {
	body := map[string]int64{}
	if options.KeepFor != 0 {
		body["keep_s"] = seconds(options.KeepFor)
	}
	if !options.IssuedBefore.IsZero() {
		body["issued_before"] = options.IssuedBefore.UnixMilli()
	}
	return s.c.do(ctx, http.MethodPost, userRoute(user).join("revoke-tokens"), body, nil)
}
