package rollcall

import (
	"context"
	"testing"
	"time"
)

func TestUpdateInheritsBackoff(t *testing.T) {
	var q requestQueue
	frame := activityFrame(SessionUpdate{Activity: ActivityIdle})
	q.add(&request{frame: frame, failures: 1, retryAt: time.Now().Add(time.Hour)})
	q.add(&request{frame: frame})
	if q.next() != nil {
		t.Error("the update bypasses the backoff of the one that it has replaced")
	}
}

func TestAbandonedCallsDoNotPileUp(t *testing.T) {
	s := &Stream{g: &Gateway{}}
	for range 20 {
		for _, kind := range []string{"join", "leave"} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			s.call(ctx, streamFrame{Type: kind, Room: "r"})
			cancel()
		}
	}
	if r := s.requests.find(func(r *request) bool { return len(r.results) > 1 }); r != nil {
		t.Errorf("%d results remain", len(r.results))
	}
}

func TestSyncedWaitsForRoomsUnlessSessionsAreInherited(t *testing.T) {
	for _, inherited := range []bool{false, true} {
		s := &Stream{g: &Gateway{inherited: inherited}}
		s.setRestoring(true)
		if s.limitRestoring(); s.unavailable != inherited {
			t.Errorf("inherited: %v, but the wait is limited: %v", inherited, s.unavailable)
		}
	}
}
