package rollcall

import (
	"context"
	"iter"
	"net/http"
)

// GroupService manages groups.
type GroupService struct{ c *Client }

// Get returns the number of members, and of those who are not offline. Both are 0 for an unknown group.
func (s GroupService) Get(ctx context.Context, group string) (GroupSize, error) {
	return call[GroupSize](ctx, s.c, http.MethodGet, groupRoute(group), nil)
}

// Members iterates over the members with one of these statuses, by default all, in no particular order.
func (s GroupService) Members(ctx context.Context, group string, statuses ...PresenceStatus) iter.Seq2[Presence, error] {
	return s.c.Presences.list(ctx, groupRoute(group).join("members"), statuses)
}

// ListForUser iterates over the user's groups, sorted by ID.
func (s GroupService) ListForUser(ctx context.Context, user string) iter.Seq2[UserGroup, error] {
	return items[UserGroup](ctx, s.c, userRoute(user).join("groups"), "groups")
}

// Update adds and removes any number of members. It is not atomic, and is safe to repeat after an error.
func (s GroupService) Update(ctx context.Context, group string, changes Changes) error {
	return s.c.update(ctx, groupRoute(group).join("members"), changes, nil)
}

// Sync makes these users the only members, and returns what that changed.
// It reads the members and writes the difference, so run one at a time per group.
func (s GroupService) Sync(ctx context.Context, group string, users []string) (Changes, error) {
	return s.c.sync(ctx, groupRoute(group).join("members"), "presences", users)
}

// Delete removes all members.
func (s GroupService) Delete(ctx context.Context, group string) error {
	return s.c.do(ctx, http.MethodDelete, groupRoute(group), nil, nil)
}
