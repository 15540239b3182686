package rollcall

import (
	"context"
	"iter"
	"strconv"
	"time"
)

// HistoryOptions are the options of [PresenceService.History]. A zero time leaves that end of the range open.
type HistoryOptions struct {
	Since time.Time // inclusive
	Until time.Time // exclusive
}

// History iterates over the changes of a user's presence, newest first.
// It reveals invisibility, so never show the result to other users.
func (s PresenceService) History(ctx context.Context, user string, options HistoryOptions) iter.Seq2[HistoryEntry, error] {
	r := userRoute(user).join("history").with("from", timestamp(options.Since)).with("to", timestamp(options.Until))
	return items[HistoryEntry](ctx, s.c, r, "entries")
}

// timestamp formats a time in Unix milliseconds. It is empty for the zero time.
func timestamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return strconv.FormatInt(t.UnixMilli(), 10)
}
