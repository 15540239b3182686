//go:build scale

package rollcall_test

import (
	"context"
	"encoding/json"
	"flag"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"example.com/rollcall"
)

var streamCount = flag.Int("streams", 100_000, "the number of streams in TestNodeDeath")

// TestNodeDeath kills the gateway's node in a cluster of three with the default settings. It takes minutes and needs
// a release build of the server, so it is started by hand: see the README.
func TestNodeDeath(parent *testing.T) {
	ctx, cancel := context.WithTimeout(parent.Context(), 8*time.Minute)
	defer cancel()
	t, dir := fixture{parent, ctx}, parent.TempDir()
	nodes := t.start(dir, syscall.SIGTERM, `(\w+) listening on (\S+), process (\d+)\n`, 3, "dev", "--port", "0")
	config := rollcall.Config{KeyFile: filepath.Join(dir, "rollcall-dev/auth.key")}
	c := t.client(config, nodes[0][2], nodes[1][2], nodes[2][2])
	t.until(func() bool { return isReplicated(t, config.KeyFile, nodes[0][2]) })

	var online, offline atomic.Int64
	feedEnded := make(chan error, 1)
	observer := t.client(config, nodes[2][2], nodes[1][2])
	go func() {
		for event, err := range observer.Presences.Follow(ctx, rollcall.FeedOptions{}) {
			for _, p := range event.Presences {
				if p.Status == rollcall.StatusOffline {
					offline.Add(1)
				} else {
					online.Add(1)
				}
			}
			if err != nil {
				feedEnded <- err
			}
		}
	}()

	baseline, start := memory(), time.Now()
	var welcome atomic.Pointer[rollcall.Welcome]
	g := t.gateway(c, rollcall.GatewayOptions{OnConnect: func(w rollcall.Welcome) { welcome.Store(&w) }})
	defer g.CloseWithGrace()
	users := names("user", *streamCount)
	var streams []*rollcall.Stream
	for _, user := range users {
		streams = append(streams, must(g.Open(user, rollcall.StreamOptions{Watch: rollcall.WatchNone})))
	}
	awaitStreams := func(what string) {
		for _, s := range streams {
			next[rollcall.Reset](t, s)
		}
		took, each := time.Since(start), (memory()-baseline)/len(streams)
		t.Logf("%d streams %s in %.1f s, %d bytes each", len(streams), what, took.Seconds(), each)
		if each > 2000 {
			t.Error("a stream takes more than 2 KB")
		}
	}
	awaitStreams("opened")
	t.until(func() bool { return online.Load() >= int64(len(users)) })
	// The feed may merge a brief offline with the next change, but the version would still rise.
	versions := func() (sum int64) {
		for _, p := range must(observer.Presences.Query(ctx, users...)) {
			t.equal(p.Status, rollcall.StatusOnline)
			sum += p.Version
		}
		return sum
	}
	before := versions()

	victim := nodes[slices.IndexFunc(nodes, func(node []string) bool { return node[1] == welcome.Load().Node })]
	t.ok(syscall.Kill(must(strconv.Atoi(victim[3])), syscall.SIGKILL))
	start = time.Now()
	awaitStreams("reopened")
	t.equal(welcome.Load().Resumed && welcome.Load().Node != victim[1], true)
	// Lost sessions would end after the grace period of 15 s, spread over up to a minute.
	time.Sleep(time.Until(start.Add(90 * time.Second)))
	t.equal(versions(), before)
	t.Logf("%d offline events, and no version changed", offline.Load())
	t.equal(offline.Load(), int64(0))

	// The feed does report a true offline.
	t.ok(streams[0].Close(ctx))
	t.until(func() bool { return offline.Load() == 1 })
	cancel()
	t.fails(<-feedEnded, context.Canceled)
}

// memory is the size of the heap and the stacks in use.
func memory() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapInuse + stats.StackInuse)
}

func isReplicated(t fixture, keyFile, url string) bool {
	token := must(exec.Command(os.Getenv("ROLLCALL"), "token", "test", "--scope", "admin", "--auth-key", keyFile).Output())
	request := must(http.NewRequestWithContext(t.ctx, http.MethodGet, url+"/v1/cluster/status", nil))
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	t.equal(response.StatusCode, http.StatusOK)
	type partition struct{ Replicas []any }
	var status struct {
		Healthy    bool
		Moves      []any
		Partitions []partition
	}
	t.ok(json.NewDecoder(response.Body).Decode(&status))
	return status.Healthy && len(status.Moves) == 0 &&
		!slices.ContainsFunc(status.Partitions, func(p partition) bool { return len(p.Replicas) < 3 })
}
