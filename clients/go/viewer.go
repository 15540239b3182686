package rollcall

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"
)

// Viewer is the user whose permissions apply to a read.
type Viewer struct {
	User string
	// Groups limits which of the viewer's groups count, as for a token in groups_mode = "active".
	// Nil means all, and an empty slice none.
	Groups []string
}

func (v Viewer) fields() map[string]any {
	fields := map[string]any{"as": v.User}
	if v.Groups != nil {
		fields["groups"] = v.Groups
	}
	return fields
}

// QueryAs returns the presences as the viewer gets them. Users whom the viewer may not see are offline.
func (s PresenceService) QueryAs(ctx context.Context, viewer Viewer, users ...string) ([]Presence, error) {
	return query[Presence](ctx, s.c, "/presence/query", "users", "presences", users, viewer.fields())
}

// QueryAs returns the profiles as the viewer gets them. Those that the viewer may not see are empty.
func (s ProfileService) QueryAs(ctx context.Context, viewer Viewer, users ...string) ([]UserProfile, error) {
	return query[UserProfile](ctx, s.c, "/profiles/query", "users", "profiles", users, viewer.fields())
}

// Visibility returns whether the viewer may see the user, and why.
func (s UserService) Visibility(ctx context.Context, user string, viewer Viewer) (Visibility, error) {
	r := userRoute(user).join("visibility").join(url.PathEscape(viewer.User))
	r.err = cmp.Or(r.err, checkID("user", viewer.User))
	if viewer.Groups != nil {
		r.query = url.Values{"groups": {strings.Join(viewer.Groups, ",")}}
	}
	return call[Visibility](ctx, s.c, http.MethodGet, r, nil)
}
