package rollcall_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"

	"example.com/rollcall"
)

var client *rollcall.Client // from rollcall.New

func ExampleGateway() {
	ctx := context.Background()
	gateway, err := client.ConnectGateway(ctx, rollcall.GatewayOptions{Name: "chat-1"})
	if err != nil {
		log.Fatal(err)
	}
	defer gateway.CloseWithGrace()

	// In the handler of each user's connection:
	stream, err := gateway.Open("alice", rollcall.StreamOptions{Device: "game"})
	if err != nil {
		log.Print(err)
		return
	}
	defer stream.CloseWithGrace(ctx)
	for event, err := range stream.Events(ctx) {
		if err != nil {
			log.Print(err)
			return
		}
		fmt.Printf("send to alice: %s\n", event.JSON)
	}
}

func ExamplePresenceService_Follow() {
	presences := map[string]rollcall.Presence{}
	for event, err := range client.Presences.Follow(context.Background(), rollcall.FeedOptions{}) {
		if err != nil {
			log.Fatal(err)
		}
		if event.Reset {
			clear(presences)
		}
		for _, p := range event.Presences {
			if p.Version >= presences[p.User].Version {
				presences[p.User] = p
			}
		}
	}
}

func ExampleVerifyWebhook() {
	http.HandleFunc("POST /presence", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 64<<10))
		if err != nil {
			http.Error(w, "cannot read the body", http.StatusBadRequest)
			return
		}
		event, err := rollcall.VerifyWebhook(body, r.Header, os.Getenv("WEBHOOK_SECRET"))
		if err != nil {
			http.Error(w, "cannot verify the request", http.StatusUnauthorized)
			return
		}
		for _, p := range event.Presences {
			fmt.Println(p.User, "is", p.Status)
		}
	})
}
