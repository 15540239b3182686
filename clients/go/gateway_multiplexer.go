package rollcall

// This file carries many streams over one connection: it batches their frames, routes events, and reopens them.
// The functions below dispatch require the gateway's lock.

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"time"
)

const (
	maxEntries = 500 // the server's limit for the streams in a frame, and for the users in a watch
	maxOpens   = 4   // the server's limit for unanswered open frames
	maxRetries = 100 // streams in a repeated open frame, which must not crowd out the others on the node
	// A batch ends above this size, so that it stays below the server's 1 MiB with its last entry.
	batchBytes = 512 << 10
)

// closeBatch is a close frame that the server has not confirmed.
type closeBatch struct {
	ids         []int64
	grace, sent bool
	settled     signal // fires at the confirmation, or when the connection is lost
}

// attach opens all streams on a new connection.
func (g *Gateway) attach(conn *connection) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.conn = conn
	// Rooms may lack the members of a dead node until they join again, so those streams go first.
	for _, inRooms := range []bool{true, false} {
		for _, s := range g.streams {
			if inRooms == (len(s.rooms) > 0) {
				s.lacksValues = s.lacksValues || !conn.welcome.Resumed
				s.unavailable, s.excused = false, false
				s.setRestoring(s.hasSession)
				s.schedule()
			}
		}
	}
	g.after(time.Until(g.syncAt), func() { conn.syncDue = true })
}

// detach interrupts all streams after the connection was lost.
func (g *Gateway) detach() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id := range g.conn.flushReplies {
		g.replyToFlush(id, errNoReply)
	}
	g.conn = nil
	for _, batch := range g.closes {
		batch.settled.fire()
		if batch.sent {
			g.closeAgain(batch)
		}
	}
	for _, s := range g.streams {
		// An unanswered open may have created a session, which the next one does not report as new.
		if s.phase == phaseOpening {
			s.hasSession, s.lacksValues = true, true
		}
		s.failures = 0
		s.interrupt()
	}
}

func (g *Gateway) dispatch(frame *serverFrame) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch frame.Type {
	case "ok", "opened", "error":
		if onReply := g.conn.replies[frame.ID]; onReply != nil {
			delete(g.conn.replies, frame.ID)
			onReply(frame)
			g.wake()
		}
	case "deliver":
		for _, delivery := range frame.Frames {
			for _, id := range delivery.To {
				switch s, inner := g.streams[id], delivery.Frame.frame; {
				case inner == nil:
				case inner.ID == flushID:
					g.replyToFlush(id, inner.err())
				case s != nil && s.phase == phaseOpen: // before opened, a frame is for an earlier stream with this ID
					s.receive(inner, delivery.Frame.event)
				}
			}
		}
	case "closed":
		err := errNoReply
		if frame.Reason == "revoked" {
			err = errRevoked
		}
		for _, id := range frame.Streams {
			g.replyToFlush(id, err)
			switch s := g.streams[id]; {
			case s == nil:
			case err == errRevoked:
				s.end(err)
			case s.phase == phaseOpen:
				s.reopenLater(nil)
				s.limitRestoring()
			}
		}
	}
}

// nextFrame returns the most urgent frame to send, or nil.
func (g *Gateway) nextFrame() *gatewayFrame {
	conn := g.conn
	if len(conn.control) > 0 {
		return shift(&conn.control)
	}
	if len(conn.toFlush) > 0 {
		frame := &gatewayFrame{Type: "send"}
		for size := 0; len(conn.toFlush) > 0 && len(frame.Frames) < maxEntries && size <= batchBytes; {
			entry := shift(&conn.toFlush)
			frame.Frames, size = append(frame.Frames, entry), size+len(entry)
		}
		return frame
	}
	for _, batch := range g.closes {
		if !batch.sent {
			return g.closeFrame(batch)
		}
	}
	// At this point, synced would end the sessions that CloseWithGrace keeps.
	if g.err != nil {
		return nil
	}
	if frame := g.openFrame(); frame != nil {
		return frame
	}
	if conn.syncDue && g.restoring == 0 {
		conn.syncDue, g.inherited = false, false
		return &gatewayFrame{Type: "synced", onReply: func(f *serverFrame) { g.retries(f, func() { conn.syncDue = true }) }}
	}
	if _, entries := takeBatch(&conn.toSend, phaseOpen, maxEntries); entries != nil {
		return &gatewayFrame{Type: "send", Frames: entries}
	}
	return nil
}

// openFrame keeps retries apart from first attempts, because the response waits for the frame's slowest stream.
func (g *Gateway) openFrame() *gatewayFrame {
	conn := g.conn
	if conn.opens >= maxOpens {
		return nil
	}
	var streams []*Stream
	var entries []json.RawMessage
	if !conn.retrying {
		streams, entries = takeBatch(&conn.toRetry, phaseWaiting, maxRetries)
	}
	isRetry := streams != nil
	if isRetry {
		conn.retrying = true
	} else if streams, entries = takeBatch(&conn.toOpen, phaseWaiting, maxEntries); streams == nil {
		return nil
	}
	conn.opens++
	return &gatewayFrame{Type: "open", Streams: entries, onReply: func(f *serverFrame) {
		conn.opens--
		conn.retrying = conn.retrying && !isRetry
		g.opened(streams, f)
	}}
}

// takeBatch removes as many streams from the queue as fit into a frame. It drops those that have left the phase.
func takeBatch(queue *[]*Stream, p phase, limit int) (streams []*Stream, entries []json.RawMessage) {
	for size := 0; len(*queue) > 0 && len(streams) < limit && size <= batchBytes; {
		if s := shift(queue); s.phase == p && s.queued {
			if entry := s.take(); entry != nil {
				streams, entries, size = append(streams, s), append(entries, entry), size+len(entry)
			}
		}
	}
	return streams, entries
}

func (g *Gateway) opened(streams []*Stream, reply *serverFrame) {
	failed, lastErr := map[int64]error{}, reply.err()
	for _, failure := range reply.Failed {
		lastErr = &Error{Code: failure.Code, Detail: failure.Detail, Banned: failure.Banned}
		failed[failure.Stream] = lastErr
	}
	if lastErr != nil {
		g.c.log.Warn("cannot open a stream", "error", lastErr)
	}
	for _, s := range streams {
		switch err := cmp.Or(reply.err(), failed[s.ID()]); {
		case s.phase == phaseEnded:
		case err == nil:
			s.restore(slices.Contains(reply.New, s.ID()))
		case isTransient(err):
			g.noteError(err)
			// The server keeps the session of a stream that it lists as unavailable, but not its room members.
			if errors.Is(failed[s.ID()], ErrUnavailable) {
				s.excused = s.excused || len(s.rooms) == 0
				s.limitRestoring()
			}
			s.reopenLater(err)
		default:
			s.end(err)
		}
	}
}

// closeStream ends a stream and its session. It returns nil if there is no confirmation to wait for.
func (g *Gateway) closeStream(s *Stream, grace bool, reason error) <-chan struct{} {
	if s.phase == phaseEnded {
		return nil
	}
	s.end(reason)
	// This keeps the queue from growing during an outage.
	if g.conn == nil && !s.hasSession {
		return nil
	}
	i := slices.IndexFunc(g.closes, func(b *closeBatch) bool { return !b.sent && b.grace == grace && len(b.ids) < maxEntries })
	if i < 0 {
		i, g.closes = len(g.closes), append(g.closes, &closeBatch{grace: grace})
	}
	g.closes[i].ids = append(g.closes[i].ids, s.ID())
	if g.conn == nil {
		return nil
	}
	g.wake()
	return g.closes[i].settled.next()
}

func (g *Gateway) closeFrame(batch *closeBatch) *gatewayFrame {
	batch.sent = true
	return &gatewayFrame{Type: "close", Streams: encode(batch.ids), Grace: batch.grace, onReply: func(f *serverFrame) {
		if !g.retries(f, func() { g.closeAgain(batch) }) {
			g.closes = slices.DeleteFunc(g.closes, func(b *closeBatch) bool { return b == batch })
			batch.settled.fire()
		}
	}}
}

func (g *Gateway) closeAgain(batch *closeBatch) {
	// The app may have used an ID again.
	batch.ids = slices.DeleteFunc(batch.ids, func(id int64) bool { return g.streams[id] != nil })
	batch.sent = false
}

// retries logs an error reply to close or synced. If the error is transient, it returns true and calls again later.
func (g *Gateway) retries(reply *serverFrame, again func()) bool {
	err := reply.err()
	if err != nil {
		g.c.log.Warn("cannot end the sessions of closed streams", "error", err)
	}
	if !isTransient(err) {
		return false
	}
	g.after(retryDelay(0, err), again)
	return true
}

// after calls f with the lock held, unless the current connection is lost first.
func (g *Gateway) after(delay time.Duration, f func()) {
	conn := g.conn
	time.AfterFunc(delay, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.conn == conn {
			f()
			g.wake()
		}
	})
}

// wake makes the writer call nextFrame.
func (g *Gateway) wake() {
	if g.conn != nil {
		select {
		case g.conn.wake <- struct{}{}:
		default:
		}
	}
}

// signal wakes all who wait for it. It takes up no memory while nobody does.
type signal struct{ c chan struct{} }

func (s *signal) next() <-chan struct{} {
	if s.c == nil {
		s.c = make(chan struct{})
	}
	return s.c
}

func (s *signal) fire() {
	if s.c != nil {
		close(s.c)
		s.c = nil
	}
}

// shift removes the first element of a queue, and releases the memory of an empty one.
func shift[T any](queue *[]T) T {
	first := (*queue)[0]
	clear((*queue)[:1])
	if *queue = (*queue)[1:]; len(*queue) == 0 {
		*queue = nil
	}
	return first
}
