package rollcall

// This file orders the statuses of a user who has several streams. All functions require the gateway's lock.

import "slices"

// chooseStatus prepares a stream's new status. Streams are not ordered among each other, so it also queues a copy on
// each of the user's other streams that has an older one pending.
func (g *Gateway) chooseStatus(s *Stream, r *request) {
	user := s.User()
	if f, ok := g.flushes[user]; ok && f.invisible == nil {
		f.cancel(errNewerStatus)
	}
	if !slices.Contains(g.statusSetters[user], s) {
		put(&g.statusSetters, user, append(g.statusSetters[user], s))
	}
	r.fallback = g.pendingInvisible(user)
	for _, other := range g.statusSetters[user] {
		if other != s && other.requests.find((*request).isStatus) != nil {
			g.lastOrder++
			other.requests.add(&request{frame: r.frame, order: g.lastOrder, fallback: r.fallback})
			other.advance()
		}
	}
	g.lastOrder++
	r.order = g.lastOrder
}

func (g *Gateway) pendingInvisible(user string) *streamFrame {
	if frame := g.flushes[user].invisible; frame != nil {
		return frame
	}
	for _, s := range g.statusSetters[user] {
		if r := s.requests.find((*request).hides); r != nil {
			return new(r.frame)
		}
	}
	return nil
}

func (g *Gateway) forgetStatusSetter(s *Stream) {
	if rest := slices.DeleteFunc(g.statusSetters[s.User()], func(other *Stream) bool { return other == s }); len(rest) > 0 {
		g.statusSetters[s.User()] = rest
	} else {
		delete(g.statusSetters, s.User())
	}
}

// hold reports whether a stream must wait for the flush of its user's invisible, whose end then schedules it.
func (g *Gateway) hold(s *Stream) bool {
	f := g.flushes[s.User()]
	if f.invisible != nil {
		put(&f.held, s, struct{}{})
		g.flushes[s.User()] = f
	}
	return f.invisible != nil
}

// nextRequest returns what the stream may send now, or nil. While another stream of the user has an invisible pending,
// only statuses pass.
func (s *Stream) nextRequest() *request {
	r := s.requests.next()
	if r == nil || r.isStatus() {
		return r
	}
	for _, other := range s.g.statusSetters[s.User()] {
		if other != s && other.requests.find((*request).hides) != nil {
			s.limitRestoring()
			put(&other.held, s, struct{}{})
			// This moves its own invisible to the front, so that two streams never wait for each other.
			s.requests.requeue()
			if r = s.requests.next(); r == nil || !r.isStatus() {
				return nil
			}
		}
	}
	return r
}

// releaseHeld lets the streams that wait for this one's invisible check again.
func (s *Stream) releaseHeld() {
	for held := range s.held {
		held.advance()
	}
	s.held = nil
}
