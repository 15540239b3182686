package rollcall

// This file sends the status that is pending when a stream closes. It never opens a stream for that, which could bring
// the user online or recreate a deleted one.

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"time"
)

const (
	closeTimeout   = 10 * time.Second // long enough for a failover, and short enough for a shutdown
	flushAttempt   = 3 * time.Second  // leaves time to try other nodes
	maxHTTPFlushes = 64               // each takes a connection
	flushID        = 1 << 52          // above the IDs of a stream's other frames
)

var (
	errNotFlushed  = &Error{Code: ErrClosed, Detail: "the stream was closed, and the server did not confirm its status in time: set it again"}
	errNewerStatus = &Error{Code: ErrClosed, Detail: "the stream was closed, and its user has set a newer status"}
	errNoReply     = &Error{Code: ErrUnavailable, Detail: "the stream is interrupted"}
	errRevoked     = &Error{Code: ErrRevoked, Detail: "a deletion, a ban or a token revocation has ended the session"}
)

// flush is the newest status of a user that is being flushed.
type flush struct {
	order     int64
	cancel    context.CancelCauseFunc
	invisible *streamFrame
	held      map[*Stream]struct{} // the user's streams that wait for invisible
}

// startFlush takes over the stream's pending status. It returns nil if there is none, and requires the lock.
func (g *Gateway) startFlush(s *Stream) *result {
	r, hiding := s.requests.takeStatus()
	if r == nil {
		return nil
	}
	conn, reply := g.conn, make(chan error, 1)
	isOpen := conn != nil && s.phase != phaseWaiting
	// Even if another stream flushes it: an older status may be in flight on this one.
	if isOpen {
		conn.toFlush = append(conn.toFlush, s.sendEntry(r.frame, flushID))
	}
	other, ok := g.flushes[s.User()]
	if other.order > r.order {
		hiding.complete(errNewerStatus)
		r.complete(errNewerStatus)
		return nil
	} else if ok {
		other.cancel(errNewerStatus)
	}
	invisible := cmp.Or(other.invisible, r.fallback)
	if invisible == nil && r.hides() {
		invisible = &r.frame
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	put(&g.flushes, s.User(), flush{r.order, cancel, invisible, other.held})
	flushed := &result{done: make(chan struct{})}
	r.results = append(r.results, flushed)
	if isOpen {
		put(&conn.flushReplies, s.ID(), reply)
	} else {
		reply <- errNoReply
	}
	g.flushing.Go(func() {
		defer cancel(nil)
		ctx, stop := context.WithTimeoutCause(ctx, closeTimeout, errNotFlushed)
		defer stop()
		err := g.awaitFlushReply(conn, s.ID(), reply)
		if isTransient(err) {
			err = g.flushOverHTTP(ctx, s.User(), r.frame)
		}
		hidingErr := err
		if err != nil && err != errRevoked && r.fallback != nil {
			hidingErr = g.flushOverHTTP(ctx, s.User(), *r.fallback)
		}
		if err != nil && err != errNewerStatus {
			g.c.log.Warn("cannot set the status of a closed stream", "user", s.User(), "error", err)
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		if f := g.flushes[s.User()]; f.order == r.order {
			delete(g.flushes, s.User())
			for held := range f.held {
				if held.phase == phaseWaiting || held.phase == phaseOpen {
					held.schedule()
				}
			}
		}
		hiding.complete(hidingErr)
		r.complete(err)
	})
	return flushed
}

func (g *Gateway) awaitFlushReply(conn *connection, stream int64, reply chan error) error {
	select {
	case err := <-reply:
		return err
	case <-time.After(flushAttempt):
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.conn != nil && g.conn == conn {
			g.replyToFlush(stream, errNoReply)
		}
		return errNoReply
	}
}

// replyToFlush ends the wait of the stream's flush for the connection, if there is one. It requires the lock.
func (g *Gateway) replyToFlush(stream int64, err error) {
	if reply := g.conn.flushReplies[stream]; reply != nil {
		reply <- err
		delete(g.conn.flushReplies, stream)
		g.wake()
	}
}

func (g *Gateway) flushOverHTTP(ctx context.Context, user string, frame streamFrame) error {
	key := rand.Text()
	for failures := 0; ctx.Err() == nil; failures++ {
		select {
		case g.httpFlushes <- struct{}{}:
		case <-ctx.Done():
			continue
		}
		base := g.c.baseURL()
		err := g.writeStatus(ctx, base, userRoute(user), key, frame)
		<-g.httpFlushes
		if err == nil || (!isTransient(err) && ctx.Err() == nil) {
			return err
		}
		g.c.failOver(base)
		sleep(ctx, min(retryDelay(failures, err), time.Second))
	}
	return context.Cause(ctx)
}

func (g *Gateway) writeStatus(ctx context.Context, base string, user route, key string, frame streamFrame) error {
	send := func(method, url, key string, body []byte) error {
		ctx, cancel := context.WithTimeout(ctx, flushAttempt)
		defer cancel()
		return g.c.send(ctx, method, url, key, body, nil)
	}
	// The heartbeat of an unknown session changes nothing, and reports whether the user was deleted.
	err := send(http.MethodPut, user.item("session", "deletion-check").url(base), "", nil)
	switch e, _ := errors.AsType[*Error](err); {
	case e != nil && e.UserDeleted:
		return errRevoked
	case err != nil && !errors.Is(err, ErrUnknownSession):
		return err
	case frame.Type == "clear_status":
		return send(http.MethodDelete, user.join("status").url(base), key, nil)
	}
	return send(http.MethodPut, user.join("status").url(base), key, encode(frame.statusFields))
}
