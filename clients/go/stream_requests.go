package rollcall

// This file orders a stream's requests. A later request replaces what it makes obsolete, and passes those that the
// server keeps rejecting. Only one is in flight, so that a retry never undoes a later request.

import (
	"slices"
	"sync/atomic"
	"time"
)

// This limits the memory that one user can take up during an outage.
const maxRequests = 100

// result is what one or more calls wait for.
type result struct {
	done    chan struct{}
	err     error
	waiters atomic.Int32
}

type request struct {
	frame    streamFrame
	results  []*result // including those of the requests that it has replaced
	restores bool      // it repeats what the stream had before it was reopened
	order    int64     // its position among the statuses of all streams
	failures int
	retryAt  time.Time
	fallback *streamFrame // the user's invisible that was pending before this status, for a flush that is rejected
}

func (r *request) complete(err error) {
	for _, result := range r.results {
		result.err = err
		close(result.done)
	}
}

func (r *request) isStatus() bool { return r.frame.Type == "status" || r.frame.Type == "clear_status" }

func (r *request) hides() bool { return r.isStatus() && r.frame.Status == string(ManualInvisible) }

// isRejoin is true if it repeats a join that the server has acknowledged.
func (r *request) isRejoin() bool { return r.restores && r.frame.Type == "join" }

// isUrgent is true for what a user expects to work even on a full node.
func (r *request) isUrgent() bool {
	return r.isStatus() || r.frame.Type == "leave" || r.frame.Type == "unwatch" || r.frame.Type == "unfollow"
}

func (r *request) sharesSubject(other *request) bool {
	a, b := &r.frame, &other.frame
	return (a.Type == "activity" && b.Type == "activity") ||
		(a.Room != "" && a.Room == b.Room) || (a.Group != "" && a.Group == b.Group)
}

func (r *request) waitsFor(earlier *request) bool {
	return earlier.hides() || (!r.isUrgent() && (earlier.isUrgent() || r.sharesSubject(earlier)))
}

// replace removes from an earlier request what this one overrides, and reports whether nothing is left of it.
func (r *request) replace(earlier *request) bool {
	switch old := &earlier.frame; {
	case r.isStatus():
		return earlier.isStatus()
	case r.frame.Type == "unwatch" && old.Type == "watch":
		old.Users = slices.DeleteFunc(old.Users, func(user string) bool { return slices.Contains(r.frame.Users, user) })
		return len(old.Users) == 0
	case !r.sharesSubject(earlier):
		return false
	case r.frame.Type == "activity":
		if r.frame.State != nil {
			old.State = nil
		}
		if r.frame.Status != "" {
			old.Status, old.Text = "", ""
		}
		if r.frame.Meta != nil {
			old.Meta = nil
		}
		return old.State == nil && old.Status == "" && old.Meta == nil
	case r.frame.Type == "state":
		return old.Type == "state"
	}
	return r.isUrgent()
}

// requestQueue holds the requests that the server has not confirmed, oldest first.
type requestQueue struct {
	all      []*request
	inFlight *request
}

// admits applies the limit to a call. Those that replace their predecessors cannot pile up, and are exempt.
func (q *requestQueue) admits(frames []streamFrame) bool {
	r, pending := &request{frame: frames[0]}, len(frames)
	for _, earlier := range q.all {
		if !earlier.restores {
			pending++
		}
	}
	// Rejected calls must not keep a user from leaving a room.
	hasReserve := r.isUrgent() && len(frames) == 1 && pending <= 2*maxRequests
	return pending <= maxRequests || hasReserve || r.isStatus() || r.frame.Type == "activity" ||
		(r.frame.Type == "state" && slices.ContainsFunc(q.all, r.sharesSubject))
}

func (q *requestQueue) add(r *request) {
	// The requests after it must not be seen, even if the user turns visible later.
	hiding := q.find((*request).hides)
	q.all = append(slices.DeleteFunc(q.all, func(earlier *request) bool {
		if earlier == q.inFlight || earlier == hiding || !r.replace(earlier) {
			return false
		}
		r.results = append(earlier.results, r.results...)
		// Frequent updates must not bypass the backoff.
		if !r.isUrgent() {
			r.failures = max(r.failures, earlier.failures)
			if earlier.retryAt.After(r.retryAt) {
				r.retryAt = earlier.retryAt
			}
		}
		return true
	}), r)
	r.results = slices.DeleteFunc(r.results, func(result *result) bool { return result.waiters.Load() == 0 })
}

// requeue ends the flight, adds requests at the front, and removes what is obsolete now.
func (q *requestQueue) requeue(first ...*request) {
	all := append(first, q.all...)
	*q = requestQueue{}
	for _, r := range all {
		q.add(r)
	}
	if r := q.find((*request).hides); r != nil {
		q.remove(r)
		q.all = slices.Insert(q.all, 0, r)
	}
}

func (q *requestQueue) remove(r *request) {
	if q.all = slices.DeleteFunc(q.all, func(other *request) bool { return other == r }); len(q.all) == 0 {
		q.all = nil
	}
}

func (q *requestQueue) find(matches func(*request) bool) *request {
	if i := slices.IndexFunc(q.all, matches); i >= 0 {
		return q.all[i]
	}
	return nil
}

// endsIdle reports whether the newest pending activity is idle.
func (q *requestQueue) endsIdle() bool {
	for _, r := range slices.Backward(q.all) {
		if activity, ok := r.frame.State.(string); ok && r.frame.Type == "activity" {
			return Activity(activity) == ActivityIdle
		}
	}
	return false
}

// next returns the request to send now, or nil. The order is that of the calls, unless one has been rejected.
func (q *requestQueue) next() (best *request) {
	if q.inFlight != nil || len(q.all) == 0 {
		return nil
	}
	if q.find(func(r *request) bool { return r.failures > 0 }) == nil {
		return q.all[0]
	}
	for i, r := range q.all {
		isBetter := best == nil || (r.isUrgent() && !best.isUrgent()) ||
			(r.isUrgent() == best.isUrgent() && r.failures < best.failures)
		if isBetter && time.Until(r.retryAt) <= 0 && !slices.ContainsFunc(q.all[:i], r.waitsFor) {
			best = r
		}
	}
	return best
}

// takeStatus removes all statuses. It returns the newest, or nil, and the results of an invisible before it.
// The newest gets the results of the others.
func (q *requestQueue) takeStatus() (newest *request, hiding request) {
	for r := q.find((*request).isStatus); r != nil; r = q.find((*request).isStatus) {
		q.remove(r)
		if newest != nil && newest.hides() {
			hiding.results = append(hiding.results, newest.results...)
		} else if newest != nil {
			r.results = append(r.results, newest.results...)
		}
		newest = r
	}
	return newest, hiding
}
