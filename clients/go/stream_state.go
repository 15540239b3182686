package rollcall

// This file is a stream's state machine. All methods require the gateway's lock.

import (
	"encoding/json"
	"maps"
	"slices"
)

// These limit the memory that one user can take up: during an outage, and by not reading.
const (
	maxRequests = 100
	maxEvents   = 10_000 // all watched users can change at once, each with an event of their own
)

type phase uint8

const (
	phaseWaiting phase = iota // to be opened
	phaseOpening
	phaseOpen
	phaseEnded
)

type openEntry struct {
	User string `json:"user"`
	StreamOptions
}

type request struct {
	frame streamFrame
	done  chan struct{} // nil for the requests that restore the stream, which come first
	err   error
}

func (r *request) restores() bool { return r.done == nil }

func (r *request) complete(err error) {
	if !r.restores() {
		r.err = err
		close(r.done)
	}
}

type streamState struct {
	phase      phase
	queued     bool // in one of the connection's queues
	inFlight   bool // only the first request can be, so that a retry never overtakes a later request
	hasSession bool // there may be a session that an early synced frame would end
	restoring  bool
	// The session may lack its values. Sending them is a durable write, which a resume must not cost.
	lacksValues bool
	epoch       int // counts interruptions, which cancel a retry
	failures    int
	lastID      int64
	requests    []*request
	events      []*Event
	changed     signal
	err         error

	// What the server has confirmed, from which a reopened stream is restored.
	values        SessionOptions
	users, groups map[string]struct{}
	rooms         map[string]*streamFrame
}

func activityFrame(u SessionUpdate) streamFrame {
	frame := streamFrame{Type: "activity", statusFields: statusFields{Status: string(u.Status), Text: u.Text, Meta: u.Meta}}
	if u.Activity != "" {
		frame.State = string(u.Activity)
	}
	return frame
}

// enqueue adds all frames of a call, or none.
func (s *Stream) enqueue(frames []streamFrame) ([]*request, error) {
	if s.err != nil || len(frames) == 0 {
		return nil, s.err
	}
	n := len(s.requests)
	if frame := frames[0]; frame.Type == "state" && n > 1 {
		if last := s.requests[n-1]; last.frame.Type == "state" && last.frame.Room == frame.Room {
			last.frame = frame
			return []*request{last}, nil
		}
	}
	pending := len(frames)
	for _, r := range s.requests {
		if !r.restores() {
			pending++
		}
	}
	if pending > maxRequests {
		return nil, &Error{Code: ErrLimitExceeded, Detail: "the stream has too many pending calls: wait for the earlier ones, or name fewer users"}
	}
	for _, frame := range frames {
		s.requests = append(s.requests, &request{frame: frame, done: make(chan struct{})})
	}
	if n == 0 && s.phase == phaseOpen {
		s.schedule()
	}
	return slices.Clone(s.requests[n:]), nil
}

// schedule queues the stream for an open frame, or for a send frame once it is open.
func (s *Stream) schedule() {
	switch conn := s.g.conn; {
	case conn == nil:
		return
	case s.phase == phaseWaiting:
		conn.toOpen = append(conn.toOpen, s)
	case s.phase == phaseOpen:
		conn.toSend = append(conn.toSend, s)
	}
	s.queued = true
	s.g.wake()
}

// take returns the stream's entry for that frame.
func (s *Stream) take() json.RawMessage {
	s.queued = false
	if s.phase == phaseWaiting {
		s.phase = phaseOpening
		return encode(s.entry)
	}
	s.inFlight = true
	s.lastID++
	frame := s.requests[0].frame
	frame.ID = s.lastID
	return encode(map[string]any{"stream": s.ID(), "frame": frame})
}

// restore repeats what a stream had before it was opened again.
func (s *Stream) restore(isNewSession bool) {
	s.phase, s.hasSession = phaseOpen, true
	var first []*request
	add := func(frame streamFrame) { first = append(first, &request{frame: frame}) }
	s.lacksValues = (s.lacksValues || isNewSession) && (s.values.Status != "" || s.values.Meta != nil)
	if s.lacksValues {
		add(activityFrame(SessionUpdate{Status: s.values.Status, Text: s.values.Text, Meta: s.values.Meta}))
	}
	for _, join := range s.rooms {
		add(*join)
	}
	for users := range slices.Chunk(slices.Collect(maps.Keys(s.users)), maxEntries) {
		add(streamFrame{Type: "watch", Users: users})
	}
	for group := range s.groups {
		add(streamFrame{Type: "follow", Group: group})
	}
	s.requests = append(first, slices.DeleteFunc(s.requests, (*request).restores)...)
	s.advance()
	// The reset makes unread events obsolete, except those that nothing will repeat.
	s.events = slices.DeleteFunc(s.events, func(e *Event) bool { return e.Type != "removed" && e.Type != "unfollowed" })
	s.emit(resetEvent)
}

// interrupt notes that the stream has to be opened again.
func (s *Stream) interrupt() {
	wasOpen := s.phase == phaseOpen
	s.phase, s.queued, s.inFlight = phaseWaiting, false, false
	s.epoch++
	s.setRestoring(s.hasSession)
	if wasOpen {
		s.emit(staleEvent)
	}
}

func (s *Stream) retry(err error) {
	epoch := s.epoch
	s.g.after(retryDelay(s.failures, err), func() {
		if s.epoch == epoch {
			s.schedule()
		}
	})
	s.failures++
}

func (s *Stream) end(err error) {
	delete(s.g.streams, s.ID())
	for _, r := range s.requests {
		r.complete(err)
	}
	s.phase, s.err, s.requests, s.events = phaseEnded, err, nil, nil
	s.setRestoring(false)
	s.changed.fire()
}

func (s *Stream) setRestoring(restoring bool) {
	if restoring && !s.restoring {
		s.g.restoring++
	} else if !restoring && s.restoring {
		s.g.restoring--
		s.g.wake()
	}
	s.restoring = restoring
}

func (s *Stream) receive(frame *serverFrame, event *Event) {
	isResponse := s.inFlight && frame.ID == s.lastID
	switch frame.Type {
	case "error":
		// The server cannot name the ID of a frame that it cannot parse.
		if isResponse || (s.inFlight && frame.ID == 0 && (frame.Code == ErrInvalidRequest || frame.Code == ErrPayloadTooLarge)) {
			s.finish(frame.err())
		} else {
			s.g.c.log.Warn("a stream received an error", "user", s.User(), "error", frame.err())
		}
		return
	case "ok", "snapshot", "roster", "members":
		s.failures = 0
		if isResponse && !frame.More {
			s.finish(nil)
		}
	case "removed":
		delete(s.rooms, frame.Room)
	case "unfollowed":
		delete(s.groups, frame.Group)
	}
	if frame.Type != "ok" {
		s.emit(event)
	}
}

// finish handles the result of the request in flight.
func (s *Stream) finish(err error) {
	s.inFlight = false
	if isTransient(err) {
		s.retry(err)
		return
	}
	r := shift(&s.requests)
	r.complete(err)
	s.advance()
	if err == nil {
		s.remember(&r.frame)
	} else if r.restores() {
		s.g.c.log.Warn("cannot restore a part of a stream", "user", s.User(), "error", err)
		switch r.frame.Type {
		case "join":
			delete(s.rooms, r.frame.Room)
			s.emit(newEvent(streamFrame{Type: "removed", Room: r.frame.Room}))
		case "follow":
			delete(s.groups, r.frame.Group)
			s.emit(newEvent(streamFrame{Type: "unfollowed", Group: r.frame.Group}))
		}
	}
}

func (s *Stream) advance() {
	if len(s.requests) > 0 {
		s.schedule()
	}
	if len(s.requests) == 0 || !s.requests[0].restores() {
		s.setRestoring(false)
	}
}

// remember applies a confirmed request.
func (s *Stream) remember(frame *streamFrame) {
	switch frame.Type {
	case "activity":
		if activity, ok := frame.State.(string); ok {
			s.entry.Activity = Activity(activity)
		}
		s.values.apply(SessionUpdate{Status: SessionStatus(frame.Status), Text: frame.Text, Meta: frame.Meta})
		s.lacksValues = false
	case "watch":
		for _, user := range frame.Users {
			put(&s.users, user, struct{}{})
		}
	case "unwatch":
		for _, user := range frame.Users {
			delete(s.users, user)
		}
	case "follow":
		put(&s.groups, frame.Group, struct{}{})
	case "unfollow":
		delete(s.groups, frame.Group)
	case "join":
		put(&s.rooms, frame.Room, frame)
	case "state":
		if join := s.rooms[frame.Room]; join != nil {
			join.State = frame.State
		}
	case "leave":
		delete(s.rooms, frame.Room)
	}
}

func (s *Stream) emit(event *Event) {
	s.events = append(s.events, event)
	s.changed.fire()
	if len(s.events) > maxEvents {
		err := &Error{Code: ErrSlow, Detail: "the stream has too many unread events: read them, or set Watch to WatchNone"}
		s.g.c.log.Warn("closing a stream", "user", s.User(), "error", err)
		s.g.closeStream(s, true, err)
	}
}

// put creates the map on first use, which most streams never reach.
func put[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = value
}
