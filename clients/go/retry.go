package rollcall

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	firstBackoff = 200 * time.Millisecond
	maxBackoff   = 10 * time.Second
	// No retry starts later than this. The server remembers an idempotency key for ten minutes.
	retryWindow = 2 * time.Minute
)

func (c *Client) baseURL() string { return c.urls[c.current.Load()] }

// failOver moves on from a base URL that failed. Concurrent failures move on only once.
func (c *Client) failOver(base string) {
	i := slices.Index(c.urls, base)
	c.current.CompareAndSwap(int32(i), int32((i+1)%len(c.urls)))
}

// retry calls attempt until it succeeds, fails permanently, or has used up its attempts.
func (c *Client) retry(ctx context.Context, attempts int, attempt func(ctx context.Context, base string) error) error {
	start := time.Now()
	for failures := 0; ctx.Err() == nil; failures++ {
		base := c.baseURL()
		limited, cancel := context.WithTimeout(ctx, c.timeout)
		err := attempt(limited, base)
		cancel()
		if !isTransient(err) {
			return err
		}
		// The caller's deadline counts as a failure. Otherwise calls with short deadlines would stay with a frozen node.
		if !errors.Is(ctx.Err(), context.Canceled) {
			c.failOver(base)
		}
		delay := retryDelay(failures, err)
		if ctx.Err() == nil && (failures+1 >= attempts || time.Since(start)+delay > retryWindow) {
			return err
		}
		sleep(ctx, delay)
	}
	return ctx.Err()
}

// retryDelay is an exponential backoff with jitter, and at least what the server asked for.
func retryDelay(earlierFailures int, err error) time.Duration {
	half := min(firstBackoff<<min(earlierFailures, 16), maxBackoff) / 2
	delay := half + rand.N(half)
	if e, ok := errors.AsType[*Error](err); ok {
		return max(delay, e.RetryAfter)
	}
	return delay
}

// sleep returns false if the context ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// wait blocks until done is ready or the context ends.
func wait(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
