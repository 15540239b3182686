package rollcall

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"
)

// SessionService manages sessions over HTTP.
type SessionService struct{ c *Client }

// List returns the user's live sessions, oldest first.
func (s SessionService) List(ctx context.Context, user string) ([]Session, error) {
	result, err := call[struct{ Sessions []Session }](ctx, s.c, http.MethodGet, userRoute(user).join("sessions"), nil)
	return result.Sessions, err
}

// Open opens a session. It needs heartbeats, which [SessionService.Hold] sends automatically.
func (s SessionService) Open(ctx context.Context, user string, options SessionOptions) (OpenedSession, error) {
	return call[OpenedSession](ctx, s.c, http.MethodPost, userRoute(user).join("sessions"), options)
}

// Heartbeat extends a session, and optionally changes it. It fails with [ErrUnknownSession] if the session has ended.
func (s SessionService) Heartbeat(ctx context.Context, user, session string, update SessionUpdate) error {
	return s.c.do(ctx, http.MethodPut, userRoute(user).item("session", session), update, nil)
}

// End ends a session. If it belongs to a WebSocket, the server closes that.
func (s SessionService) End(ctx context.Context, user, session string) error {
	return s.c.do(ctx, http.MethodDelete, userRoute(user).item("session", session), nil, nil)
}

// Hold opens a session, and keeps it alive until it is closed or ctx ends. Later failures are logged, and a session
// that has ended early is opened again with its latest values, unless the user was deleted or banned.
func (s SessionService) Hold(ctx context.Context, user string, options SessionOptions) (*HeldSession, error) {
	options, err := clone(options)
	if err != nil {
		return nil, err
	}
	opened, err := s.Open(ctx, user, options)
	if err != nil {
		return nil, err
	}
	h := &HeldSession{c: s.c, user: user, values: options, opened: opened}
	h.calls, h.done = make(chan func()), make(chan struct{})
	ctx, h.stop = context.WithCancel(ctx)
	go h.run(ctx)
	return h, nil
}

// HeldSession is a session that the SDK keeps alive.
type HeldSession struct {
	c           *Client
	user        string
	calls       chan func()
	stop        context.CancelFunc
	done        chan struct{}
	userDeleted atomic.Bool
	banned      atomic.Bool

	// These belong to run, which makes all requests, so that only one of them reopens the session.
	values SessionOptions
	opened OpenedSession
	endErr error
}

// Update changes the session. Zero fields stay, but Status also replaces Text. An empty, non-nil Meta clears it.
// After the session's end, Update does nothing.
func (h *HeldSession) Update(ctx context.Context, update SessionUpdate) error {
	update, err := clone(update)
	if err != nil {
		return err
	}
	result := make(chan error, 1)
	select {
	case h.calls <- func() { result <- h.update(ctx, update) }:
	case <-h.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close ends the session. If that fails, the session expires on its own.
func (h *HeldSession) Close() error {
	h.stop()
	<-h.done
	return h.endErr
}

// UserDeleted reports whether the session has ended because its user was deleted.
func (h *HeldSession) UserDeleted() bool { return h.userDeleted.Load() }

// Banned reports whether the session has ended because its user was banned.
func (h *HeldSession) Banned() bool { return h.banned.Load() }

func (h *HeldSession) run(ctx context.Context) {
	defer close(h.done)
	defer h.stop()
	detached := context.WithoutCancel(ctx)
	interval := func() time.Duration { return time.Duration(h.opened.HeartbeatMS) * time.Millisecond }
	failures, due := 0, time.After(interval())
	for !h.UserDeleted() && !h.Banned() {
		select {
		case call := <-h.calls:
			call()
		case <-due:
			if err := h.extend(detached); err != nil {
				h.c.log.Warn("cannot extend a held session", "user", h.user, "error", err)
				failures, due = failures+1, time.After(retryDelay(failures, err))
			} else {
				failures, due = 0, time.After(interval())
			}
		case <-ctx.Done():
			h.endErr = h.c.Sessions.End(detached, h.user, h.opened.Session)
			return
		}
	}
	h.c.log.Warn("a held session has ended because its user was deleted or banned", "user", h.user, "banned", h.Banned())
}

// extend sends one heartbeat, which needs no idempotency key.
func (h *HeldSession) extend(ctx context.Context) error {
	r := userRoute(h.user).item("session", h.opened.Session)
	err := h.c.retry(ctx, 1, func(ctx context.Context, base string) error {
		return h.c.send(ctx, http.MethodPut, r.url(base), "", nil, nil)
	})
	return h.reopenIfEnded(ctx, err, h.values)
}

func (h *HeldSession) update(ctx context.Context, update SessionUpdate) error {
	values := h.values
	values.apply(update)
	err := h.reopenIfEnded(ctx, h.c.Sessions.Heartbeat(ctx, h.user, h.opened.Session, update), values)
	if err == nil {
		h.values = values
	}
	return err
}

func (h *HeldSession) reopenIfEnded(ctx context.Context, heartbeatErr error, values SessionOptions) error {
	e, ok := errors.AsType[*Error](heartbeatErr)
	if !ok || e.Code != ErrUnknownSession {
		return heartbeatErr
	}
	if e.UserDeleted {
		h.userDeleted.Store(true)
		return nil
	}
	// Canceling this request would leave a session that nobody ends.
	opened, err := h.c.Sessions.Open(context.WithoutCancel(ctx), h.user, values)
	if e, ok := errors.AsType[*Error](err); ok && e.Banned {
		h.banned.Store(true)
		return nil
	}
	if err == nil {
		h.opened = opened
	}
	return err
}
