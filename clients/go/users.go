package rollcall

import (
	"context"
	"iter"
	"net/http"
	"strings"
	"time"
)

// PresenceService reads presences.
type PresenceService struct{ c *Client }

// Get returns one user's presence. An unknown user is offline.
func (s PresenceService) Get(ctx context.Context, user string) (Presence, error) {
	return call[Presence](ctx, s.c, http.MethodGet, userRoute(user).join("presence"), nil)
}

// Query returns the presences of any number of users, in the same order.
func (s PresenceService) Query(ctx context.Context, users ...string) ([]Presence, error) {
	return query[Presence](ctx, s.c, "/presence/query", "users", "presences", users, nil)
}

// List iterates over the users with one of these statuses, by default all who are not offline, in no particular order.
func (s PresenceService) List(ctx context.Context, statuses ...PresenceStatus) iter.Seq2[Presence, error] {
	return s.list(ctx, route{path: "/users"}, statuses)
}

func (s PresenceService) list(ctx context.Context, r route, statuses []PresenceStatus) iter.Seq2[Presence, error] {
	var names []string
	for _, status := range statuses {
		names = append(names, string(status))
	}
	return items[Presence](ctx, s.c, r.with("status", strings.Join(names, ",")), "presences")
}

// ActivityService reports who is using the app, to decide on push messages.
type ActivityService struct{ c *Client }

// Query returns whether each user is connected and active, in the same order.
// It ignores invisibility, so never show the result to users.
func (s ActivityService) Query(ctx context.Context, users ...string) ([]UserActivity, error) {
	return query[UserActivity](ctx, s.c, "/activity/query", "users", "activities", users, nil)
}

// StatusService manages manual statuses.
type StatusService struct{ c *Client }

// Get returns the user's manual status and the resulting presence.
func (s StatusService) Get(ctx context.Context, user string) (Status, error) {
	return call[Status](ctx, s.c, http.MethodGet, userRoute(user).join("status"), nil)
}

// Set replaces the manual status. It does not bring the user online.
func (s StatusService) Set(ctx context.Context, user string, status StatusUpdate) (Status, error) {
	return call[Status](ctx, s.c, http.MethodPut, userRoute(user).join("status"), status.fields())
}

// Clear returns to the automatic status.
func (s StatusService) Clear(ctx context.Context, user string) (Status, error) {
	return call[Status](ctx, s.c, http.MethodDelete, userRoute(user).join("status"), nil)
}

// ProfileService manages profiles.
type ProfileService struct{ c *Client }

// Get returns one user's profile. That of an unknown user is empty.
func (s ProfileService) Get(ctx context.Context, user string) (Profile, error) {
	return call[Profile](ctx, s.c, http.MethodGet, userRoute(user).join("profile"), nil)
}

// Query returns the profiles of any number of users, in the same order.
func (s ProfileService) Query(ctx context.Context, users ...string) ([]UserProfile, error) {
	return query[UserProfile](ctx, s.c, "/profiles/query", "users", "profiles", users, nil)
}

// Set replaces the whole profile.
func (s ProfileService) Set(ctx context.Context, user string, profile ProfileUpdate) (Profile, error) {
	return call[Profile](ctx, s.c, http.MethodPut, userRoute(user).join("profile"), profile)
}

// Delete empties the profile.
func (s ProfileService) Delete(ctx context.Context, user string) error {
	return s.c.do(ctx, http.MethodDelete, userRoute(user).join("profile"), nil, nil)
}

// UserService manages users.
type UserService struct{ c *Client }

// SetLastSeen imports a last-seen time, unless the user ever had a session.
func (s UserService) SetLastSeen(ctx context.Context, user string, at time.Time) error {
	return s.c.do(ctx, http.MethodPut, userRoute(user).join("last-seen"), map[string]int64{"at": at.UnixMilli()}, nil)
}

// Export returns what is stored for the user, including private data. It omits fields that are newer than this SDK.
func (s UserService) Export(ctx context.Context, user string) (UserExport, error) {
	return call[UserExport](ctx, s.c, http.MethodGet, userRoute(user).join("export"), nil)
}

// Delete revokes the user's tokens, ends their sessions and mutual contacts, and deletes their data.
func (s UserService) Delete(ctx context.Context, user string) error {
	return s.c.do(ctx, http.MethodDelete, userRoute(user), nil, nil)
}

// DeleteKeepingTokens is Delete without the revocation, for tests.
func (s UserService) DeleteKeepingTokens(ctx context.Context, user string) error {
	return s.c.do(ctx, http.MethodDelete, userRoute(user).with("revoke", "false"), nil, nil)
}
