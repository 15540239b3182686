package rollcall

// This file merges a stream's unread events, so that a slow reader gets fewer, newer ones.

import (
	"encoding/json"
	"maps"
	"slices"
	"sync"
)

// changeLists has the types of frames that merge, with their lists. Of any other field, the last value counts.
var changeLists = map[string][]string{
	"presence": {"presences"},
	"setting":  {},
	"dnd":      {},
	"room":     {"left", "changed", "joined"},
	"group":    {"gone", "presences"},
}

type object = map[string]json.RawMessage

// change is an entry of such a list.
type change struct {
	list string
	json json.RawMessage
}

// changeSet is one frame, or the sum of several.
type changeSet struct {
	fields  object
	changes map[string]change // by user or member
}

// parseChanges returns nil if the frame cannot be merged.
func parseChanges(event *Event) *changeSet {
	set := &changeSet{changes: map[string]change{}}
	if json.Unmarshal(event.JSON, &set.fields) != nil {
		return nil
	}
	for _, list := range changeLists[event.Type] {
		var entries []json.RawMessage
		if json.Unmarshal(set.fields[list], &entries) != nil {
			return nil
		}
		for _, entry := range entries {
			id := subjectOf(entry, event.Type)
			if _, isRepeated := set.changes[id]; isRepeated || id == "" {
				return nil
			}
			set.changes[id] = change{list, entry}
		}
	}
	return set
}

// subjectOf returns the ID that an entry is or has, if any.
func subjectOf(entry json.RawMessage, frameType string) (id string) {
	var ids struct{ User, Member string }
	switch {
	case entry[0] == '"' && json.Unmarshal(entry, &id) == nil, json.Unmarshal(entry, &ids) != nil:
		return id
	case frameType == "room":
		return ids.Member
	}
	return ids.User
}

// add returns false, and changes nothing, if one frame cannot express the sum.
func (set *changeSet) add(later *changeSet) bool {
	for id := range later.changes {
		if set.changes[id].list == "left" {
			return false
		}
	}
	set.fields = later.fields
	for id, c := range later.changes {
		switch earlier := set.changes[id]; {
		case earlier.list == "joined" && c.list == "left":
			delete(set.changes, id)
		case earlier.list == "joined" && c.list == "changed":
			var member object
			if json.Unmarshal(earlier.json, &member) == nil && json.Unmarshal(c.json, &member) == nil {
				set.changes[id] = change{"joined", encode(member)}
			}
		default:
			set.changes[id] = c
		}
	}
	return true
}

// sharedEvent is an event for any number of streams.
type sharedEvent struct {
	Event
	subject string            // its room or group
	changes func() *changeSet // parses it on first use. It is nil for the types that do not merge
}

func share(event Event, subject string) *sharedEvent {
	shared := &sharedEvent{Event: event, subject: subject}
	if _, ok := changeLists[event.Type]; ok {
		shared.changes = sync.OnceValue(func() *changeSet { return parseChanges(&shared.Event) })
	}
	return shared
}

type unreadEvent struct {
	*sharedEvent
	sum *changeSet // nil until a later event is merged into it
}

func (u *unreadEvent) merge(later *sharedEvent) bool {
	first := u.changes()
	if first == nil || later.changes() == nil {
		return false
	}
	if u.sum == nil {
		u.sum = &changeSet{first.fields, maps.Clone(first.changes)}
	}
	return u.sum.add(later.changes())
}

func (u *unreadEvent) read() Event {
	if u.sum == nil {
		return u.Event
	}
	frame, ids := maps.Clone(u.sum.fields), slices.Sorted(maps.Keys(u.sum.changes))
	for _, list := range changeLists[u.Type] {
		entries := []json.RawMessage{}
		for _, id := range ids {
			if c := u.sum.changes[id]; c.list == list {
				entries = append(entries, c.json)
			}
		}
		frame[list] = encode(entries)
	}
	return Event{u.Type, encode(frame)}
}

// addEvent merges an event into the last unread one with the same subject, or appends it. It never passes an event
// that does not merge, such as a snapshot.
func addEvent(unread []*unreadEvent, event *sharedEvent) []*unreadEvent {
	for _, earlier := range slices.Backward(unread) {
		isSame := earlier.Type == event.Type && earlier.subject == event.subject
		if event.changes == nil || earlier.changes == nil || (isSame && !earlier.merge(event)) {
			break
		}
		if isSame {
			return unread
		}
	}
	return append(unread, &unreadEvent{sharedEvent: event})
}
