package rollcall

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

// The types of webhook events. Respond with 2xx to other types too, which a newer server may send.
const (
	WebhookPresenceChanged = "presence.changed"
	WebhookPresenceReset   = "presence.reset"
	WebhookRoomChanged     = "room.changed"
	WebhookRoomReset       = "room.reset"
	WebhookRoomSynced      = "room.synced"
)

// WebhookEvent is the body of a webhook request.
type WebhookEvent struct {
	Type      string          `json:"type"`
	Timestamp time.Time       `json:"timestamp"`
	Data      json.RawMessage `json:"data"`
	Presences []Presence      `json:"-"` // the data of WebhookPresenceChanged
	Changes   []RoomChange    `json:"-"` // the data of WebhookRoomChanged
}

// RoomChange reports that a user entered or left a room. Keep the highest Version for each room and user.
type RoomChange struct {
	Room    string `json:"room"`
	User    string `json:"user"`
	Present bool   `json:"present"`
	Users   int64  `json:"users"` // the number of users in the room at this version
	At      int64  `json:"at"`    // in Unix milliseconds
	Version int64  `json:"version"`
}

// VerifyWebhook checks the signature and timestamp of a webhook request, and returns its event. It fails with
// [ErrInvalidSignature] if the request is not authentic.
//
// The body must be exactly as received, and has at most 64 KiB. The secret is the content of the webhook's secret
// file, which has one secret per line during a rotation.
func VerifyWebhook(body []byte, header http.Header, secret string) (WebhookEvent, error) {
	errSecret := errors.New("rollcall: secret must be the text of the secret file, which starts with whsec_")
	failure := errSecret
	for line := range strings.FieldsSeq(secret) {
		verifier, err := standardwebhooks.NewWebhook(line)
		if err != nil || !strings.HasPrefix(line, "whsec_") {
			return WebhookEvent{}, errSecret
		}
		if err = verifier.Verify(body, header); err == nil {
			return parseWebhook(body)
		}
		failure = &Error{Code: ErrInvalidSignature, Detail: err.Error()}
	}
	return WebhookEvent{}, failure
}

func parseWebhook(body []byte) (WebhookEvent, error) {
	var event WebhookEvent
	var data struct {
		Presences []Presence
		Changes   []RoomChange
	}
	err := json.Unmarshal(body, &event)
	if err == nil && (event.Type == WebhookPresenceChanged || event.Type == WebhookRoomChanged) {
		err = json.Unmarshal(event.Data, &data)
	}
	if err != nil || event.Type == "" {
		return WebhookEvent{}, &Error{Code: ErrInvalidRequest, Detail: "the body is not a Rollcall event", cause: err}
	}
	event.Presences, event.Changes = data.Presences, data.Changes
	return event, nil
}
