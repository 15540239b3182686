package rollcall

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"
)

// Changes are the users to add to and remove from a list or a group.
type Changes struct {
	Add    []string `json:"add,omitempty"`
	Remove []string `json:"remove,omitempty"`
}

// ListService manages contacts or blocks.
type ListService[T Contact | Block] struct {
	c    *Client
	name string
}

// List iterates over the user's entries, sorted by user ID.
func (s ListService[T]) List(ctx context.Context, user string) iter.Seq2[T, error] {
	return items[T](ctx, s.c, userRoute(user).join(s.name), s.name)
}

// Update adds and removes any number of users, and returns the new size. Up to 1,000 IDs are applied atomically.
func (s ListService[T]) Update(ctx context.Context, user string, changes Changes) (int, error) {
	var result struct{ Total int }
	err := s.c.update(ctx, userRoute(user).join(s.name), changes, &result)
	return result.Total, err
}

// Sync makes these users the only entries, and returns what that changed.
// It reads the list and writes the difference, so run one at a time per user.
func (s ListService[T]) Sync(ctx context.Context, user string, users []string) (Changes, error) {
	return s.c.sync(ctx, userRoute(user).join(s.name), s.name, users)
}

// Befriend adds two users to each other's contacts. It makes two writes, so repeat it after an error.
func (c *Client) Befriend(ctx context.Context, user, other string) error {
	_, err := c.Contacts.Update(ctx, user, Changes{Add: []string{other}})
	if err == nil {
		_, err = c.Contacts.Update(ctx, other, Changes{Add: []string{user}})
	}
	return err
}

// Unfriend removes two users from each other's contacts. It makes two writes, so repeat it after an error.
func (c *Client) Unfriend(ctx context.Context, user, other string) error {
	_, err := c.Contacts.Update(ctx, user, Changes{Remove: []string{other}})
	if err == nil {
		_, err = c.Contacts.Update(ctx, other, Changes{Remove: []string{user}})
	}
	return err
}

// sync makes users the only entries of a list, whose pages have their entries in the given field.
func (c *Client) sync(ctx context.Context, r route, field string, users []string) (Changes, error) {
	var current []string
	for entry, err := range items[struct{ User string }](ctx, c, r, field) {
		if err != nil {
			return Changes{}, err
		}
		current = append(current, entry.User)
	}
	changes := Changes{Add: difference(users, current), Remove: difference(current, users)}
	if len(changes.Add)+len(changes.Remove) == 0 {
		return changes, nil
	}
	return changes, c.update(ctx, r, changes, nil)
}

// update sends changes in at least one request. Removals come first, so that they make room in a full list.
func (c *Client) update(ctx context.Context, r route, changes Changes, result any) error {
	add, remove := sortedSet(changes.Add), sortedSet(changes.Remove)
	// The server would not notice this if the two entries were in different requests.
	if i := slices.IndexFunc(add, memberOf(remove)); i >= 0 {
		return &Error{Code: ErrInvalidRequest, Detail: fmt.Sprintf("%q cannot be in both Add and Remove", add[i])}
	}
	for {
		part := Changes{Remove: remove[:min(len(remove), maxUpdateIDs)]}
		part.Add = add[:min(len(add), maxUpdateIDs-len(part.Remove))]
		add, remove = add[len(part.Add):], remove[len(part.Remove):]
		if err := c.do(ctx, http.MethodPost, r, part, result); err != nil || len(add)+len(remove) == 0 {
			return err
		}
	}
}

func sortedSet(ids []string) []string { return slices.Compact(slices.Sorted(slices.Values(ids))) }

func memberOf(sorted []string) func(string) bool {
	return func(id string) bool {
		_, found := slices.BinarySearch(sorted, id)
		return found
	}
}

func difference(a, b []string) []string {
	return slices.DeleteFunc(sortedSet(a), memberOf(sortedSet(b)))
}
