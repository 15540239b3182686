// Adapter connects the SDK to the suite in clients/conformance, whose README describes the protocol.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"example.com/rollcall"
)

type request struct {
	ID                                                     int
	Client, Op, User, Text, Key, Body, Secret, Group, Room string
	Close, Label                                           string
	Updates                                                []rollcall.SessionUpdate
	TokenFile                                              string `json:"token_file"`
	URLs, Rooms, Users                                     []string
	Headers                                                map[string]string
	Status                                                 rollcall.ManualStatus
	Activity                                               rollcall.Activity
	Meta, State                                            rollcall.Meta
	Schedule                                               *rollcall.DNDSchedule
	Listed                                                 *bool
	Setting                                                bool
	ShowOffline                                            bool  `json:"show_offline"`
	ClearOfflineText                                       bool  `json:"clear_offline_text"`
	ExpiresIn                                              int64 `json:"expires_in_s"`

	Entry     string
	Kind      rollcall.ScheduledStatusKind
	StartsAt  int64 `json:"starts_at"`
	EndsAt    int64 `json:"ends_at"`
	WithUsers bool  `json:"with_users"`
}

func main() {
	instances := map[string]*instance{}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var r request
		if err := input.Decode(&r); err != nil {
			panic(err)
		}
		in := instances[r.Client]
		if in == nil {
			in = new(instance)
			in.ctx, in.cancel = context.WithCancel(context.Background())
			instances[r.Client] = in
		}
		go func() {
			result, err := in.handle(r)
			response := map[string]any{"id": r.ID, "result": result}
			if err != nil {
				response = map[string]any{"id": r.ID, "error": code(err)}
			}
			if err := json.NewEncoder(os.Stdout).Encode(response); err != nil {
				panic(err)
			}
		}()
	}
}

func code(err error) string {
	if e, ok := errors.AsType[*rollcall.Error](err); ok {
		if e.Banned {
			return "banned"
		}
		return string(e.Code)
	}
	return err.Error()
}

type instance struct {
	ctx     context.Context
	cancel  context.CancelFunc
	client  atomic.Pointer[rollcall.Client]
	gateway atomic.Pointer[rollcall.Gateway]
	feed    view
	streams sync.Map // by user and label
}

func (in *instance) handle(r request) (any, error) {
	ctx, client := in.ctx, in.client.Load()
	switch r.Op {
	case "hello":
	case "close":
		in.cancel()
		if gateway := in.gateway.Load(); gateway != nil {
			gateway.Close()
		}
	case "sdk":
		client, err := rollcall.New(rollcall.Config{URLs: r.URLs, Token: func(context.Context) (string, error) {
			token, err := os.ReadFile(r.TokenFile)
			return string(token), err
		}})
		in.client.Store(client)
		return nil, err
	case "get_presence":
		return client.Presences.Get(ctx, r.User)
	case "put_status":
		return client.Status.Set(ctx, r.User, r.statusUpdate())
	case "get_dnd":
		return client.DND.Get(ctx, r.User)
	case "snooze":
		return client.DND.Snooze(ctx, r.User, time.Duration(r.ExpiresIn)*time.Second)
	case "set_dnd_schedule":
		if r.Schedule == nil {
			return client.DND.DeleteSchedule(ctx, r.User)
		}
		return client.DND.SetSchedule(ctx, r.User, *r.Schedule)
	case "end_dnd":
		return client.DND.End(ctx, r.User)
	case "set_scheduled_status":
		update := rollcall.ScheduledStatusUpdate{Status: r.Kind, Text: r.Text, EndsAt: time.UnixMilli(r.EndsAt), ShowOffline: r.ShowOffline}
		if r.StartsAt != 0 {
			update.StartsAt = time.UnixMilli(r.StartsAt)
		}
		return client.ScheduledStatuses.Set(ctx, r.User, r.Entry, update)
	case "list_scheduled_statuses":
		return client.ScheduledStatuses.List(ctx, r.User)
	case "delete_scheduled_status":
		return nil, client.ScheduledStatuses.Delete(ctx, r.User, r.Entry)
	case "query_rooms":
		if r.WithUsers {
			return client.Rooms.QueryUsers(ctx, r.Rooms...)
		}
		return client.Rooms.Query(ctx, r.Rooms...)
	case "create_token":
		signer, err := rollcall.New(rollcall.Config{URLs: []string{"http://unused.invalid"}, Key: []byte(r.Key)})
		if err != nil {
			return nil, err
		}
		return signer.CreateToken(r.User, rollcall.TokenOptions{Rooms: r.Rooms})
	case "verify_webhook":
		header := http.Header{}
		for name, value := range r.Headers {
			header.Set(name, value)
		}
		return rollcall.VerifyWebhook([]byte(r.Body), header, r.Secret)
	case "feed":
		go func() {
			for event, err := range client.Presences.Follow(ctx, rollcall.FeedOptions{}) {
				in.feed.apply(event.Reset, event.Presences, err)
			}
		}()
	case "feed_view":
		return in.feed.snapshot(), nil
	case "gateway":
		gateway, err := client.ConnectGateway(ctx, rollcall.GatewayOptions{})
		in.gateway.Store(gateway)
		return nil, err
	case "stream_open":
		opened, err := in.gateway.Load().Open(r.User, rollcall.StreamOptions{Rooms: r.Rooms, Setting: r.Setting})
		if err != nil {
			return nil, err
		}
		s := &stream{Stream: opened, gateway: in.gateway.Load()}
		in.streams.Store(r.User+r.Label, s)
		go s.read(ctx)
		return nil, s.WaitOpened(ctx)
	default:
		if s, ok := in.streams.Load(r.User + r.Label); ok {
			return s.(*stream).handle(ctx, r)
		}
		return nil, fmt.Errorf("unknown op %q, or no stream for %q", r.Op, r.User)
	}
	return nil, nil
}

type stream struct {
	*rollcall.Stream
	view
	gateway *rollcall.Gateway
}

// queuedContext reports when a call starts to wait, which is after it has been queued.
type queuedContext struct {
	context.Context
	queued func()
}

func (c queuedContext) Done() <-chan struct{} {
	c.queued()
	return c.Context.Done()
}

// start makes a call in the background, and returns once it is queued or has ended.
func start(ctx context.Context, call func(context.Context) error) <-chan error {
	result := make(chan error, 1)
	waiting, queued := context.WithCancel(ctx)
	go func() {
		defer queued()
		result <- call(queuedContext{ctx, queued})
	}()
	<-waiting.Done()
	return result
}

func (s *stream) handle(ctx context.Context, r request) (any, error) {
	switch r.Op {
	case "stream_update":
		return nil, s.Update(ctx, rollcall.SessionUpdate{Activity: r.Activity, Meta: r.Meta})
	case "stream_watch":
		return nil, s.Watch(ctx, r.Users...)
	case "stream_follow":
		return nil, s.Follow(ctx, r.Group)
	case "stream_join":
		return nil, s.Join(ctx, r.Room, rollcall.JoinOptions{State: r.State, Unlisted: r.Listed != nil && !*r.Listed})
	case "stream_observe":
		return nil, s.Observe(ctx, r.Room)
	case "stream_set_state":
		return nil, s.SetState(ctx, r.Room, r.State)
	case "stream_leave":
		return nil, s.Leave(ctx, r.Room)
	case "stream_unwatch":
		return nil, s.Unwatch(ctx, r.Users...)
	case "stream_updates":
		for _, update := range r.Updates {
			start(ctx, func(ctx context.Context) error { return s.Update(ctx, update) })
		}
		return nil, nil
	case "stream_status", "stream_queue_status":
		result := start(ctx, func(ctx context.Context) error {
			return s.SetStatus(ctx, r.statusUpdate())
		})
		if r.Op == "stream_queue_status" {
			return nil, nil
		}
		switch r.Close {
		case "stream":
			go s.Close(ctx)
		case "gateway":
			go s.gateway.Close()
		}
		return nil, <-result
	case "stream_close":
		return nil, s.Close(ctx)
	case "stream_view":
		return s.snapshot(), nil
	}
	return nil, fmt.Errorf("unknown op %q", r.Op)
}

func (s *stream) read(ctx context.Context) {
	for event, err := range s.Events(ctx) {
		frame, decodeErr := event.Decode()
		var presences []rollcall.Presence
		switch frame := frame.(type) {
		case rollcall.Reset:
			s.dnd.Store(nil)
		case rollcall.DNDFrame:
			s.dnd.Store(&frame.DND)
		case rollcall.RemovedFrame:
			s.addRemoval(frame.Room)
		case rollcall.MembersFrame:
			s.setTotal(frame.Room, frame.Total)
		case rollcall.RoomFrame:
			s.setTotal(frame.Room, frame.Total)
		case rollcall.SnapshotFrame:
			presences = frame.Presences
		case rollcall.PresenceFrame:
			presences = frame.Presences
		}
		s.apply(event.Type == "reset", presences, errors.Join(err, decodeErr))
	}
}

// view is what a feed or a stream has delivered.
type view struct {
	mu        sync.Mutex
	presences []rollcall.Presence
	dnd       atomic.Pointer[rollcall.DND]
	resets    int
	removed   []string
	totals    map[string]int64
	code      *string
}

func (v *view) apply(reset bool, presences []rollcall.Presence, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if reset {
		v.presences = nil
		v.resets++
	}
	v.presences = append(v.presences, presences...)
	if err != nil && !errors.Is(err, context.Canceled) {
		v.code = new(code(err))
	}
}

func (v *view) addRemoval(room string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.removed = append(v.removed, room)
}

func (v *view) setTotal(room string, total int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	// A snapshot may still be reading the old map.
	totals := map[string]int64{}
	maps.Copy(totals, v.totals)
	totals[room] = total
	v.totals = totals
}

func (v *view) snapshot() any {
	v.mu.Lock()
	defer v.mu.Unlock()
	latest := map[string]rollcall.Presence{}
	for _, presence := range v.presences {
		latest[presence.User] = presence
	}
	removed := append([]string{}, v.removed...)
	return map[string]any{
		"presences": latest, "dnd": v.dnd.Load(), "resets": v.resets, "removed": removed, "totals": v.totals, "error": v.code,
	}
}

func (r request) statusUpdate() rollcall.StatusUpdate {
	return rollcall.StatusUpdate{Status: r.Status, Text: r.Text, ShowOffline: r.ShowOffline, ClearOfflineText: r.ClearOfflineText}
}
