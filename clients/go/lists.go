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
