package rollcall

import (
	"context"
	"net/http"
	"time"
)

// DNDService manages snoozes and quiet hours. They never change the manual status.
type DNDService struct{ c *Client }

// Get returns whether a snooze or quiet hours are active, and the schedule.
func (s DNDService) Get(ctx context.Context, user string) (DND, error) {
	return call[DND](ctx, s.c, http.MethodGet, userRoute(user).join("dnd"), nil)
}

// Snooze turns do not disturb on for at most a year. It replaces an earlier snooze.
func (s DNDService) Snooze(ctx context.Context, user string, duration time.Duration) (DND, error) {
	body := map[string]int64{"expires_in_s": seconds(duration)}
	return call[DND](ctx, s.c, http.MethodPut, userRoute(user).join("dnd").join("snooze"), body)
}

// SetSchedule replaces the weekly quiet hours.
func (s DNDService) SetSchedule(ctx context.Context, user string, schedule DNDSchedule) (DND, error) {
	return call[DND](ctx, s.c, http.MethodPut, userRoute(user).join("dnd").join("schedule"), schedule)
}

// DeleteSchedule deletes the quiet hours.
func (s DNDService) DeleteSchedule(ctx context.Context, user string) (DND, error) {
	return call[DND](ctx, s.c, http.MethodDelete, userRoute(user).join("dnd").join("schedule"), nil)
}

// End ends the snooze and the periods that are running. The next period applies again.
func (s DNDService) End(ctx context.Context, user string) (DND, error) {
	return call[DND](ctx, s.c, http.MethodDelete, userRoute(user).join("dnd"), nil)
}
