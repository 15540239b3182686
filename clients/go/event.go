package rollcall

import (
	"encoding/json"
	"slices"
)

// Event is something that a stream's user may see. Forward its JSON, or call Decode. Ignore unknown types.
type Event struct {
	// Type is "reset", "stale", or the type of a frame of the WebSocket protocol.
	Type string
	// JSON is the whole frame. Streams share it, so do not modify it.
	JSON json.RawMessage
}

// Reset means that the stream is open, or open again. Discard its presences, rosters, rooms and [DND]: current ones follow.
type Reset struct{}

// Stale means that the stream is interrupted until the next [Reset].
type Stale struct{}

var (
	resetEvent = newEvent(streamFrame{Type: "reset"})
	staleEvent = newEvent(streamFrame{Type: "stale"})
)

func newEvent(frame streamFrame) *sharedEvent {
	return share(Event{frame.Type, slices.Clip(encode(frame))}, "")
}

// Decode returns a [Reset], [Stale], [SnapshotFrame], [PresenceFrame], [UnwatchedFrame], [SettingFrame], [RosterFrame],
// [DNDFrame], [GroupFrame], [UnfollowedFrame], [MembersFrame], [RoomFrame] or [RemovedFrame], or nil for an unknown type.
func (e Event) Decode() (any, error) {
	if decoder, ok := decoders[e.Type]; ok {
		return decoder(e.JSON)
	}
	return nil, nil
}

var decoders = map[string]func([]byte) (any, error){
	"reset":      decodeAs[Reset],
	"stale":      decodeAs[Stale],
	"snapshot":   decodeAs[SnapshotFrame],
	"presence":   decodeAs[PresenceFrame],
	"unwatched":  decodeAs[UnwatchedFrame],
	"setting":    decodeAs[SettingFrame],
	"dnd":        decodeAs[DNDFrame],
	"roster":     decodeAs[RosterFrame],
	"group":      decodeAs[GroupFrame],
	"unfollowed": decodeAs[UnfollowedFrame],
	"members":    decodeAs[MembersFrame],
	"room":       decodeAs[RoomFrame],
	"removed":    decodeAs[RemovedFrame],
}

func decodeAs[T any](data []byte) (any, error) {
	var frame T
	err := decode(data, &frame)
	return frame, err
}
