package rollcall

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"strings"
)

// EscapeGroup converts a provider's group name to the ID that it has with groups_escape, without the provider's
// prefix. For example, "/Back End" becomes "~2FBack~20End".
func EscapeGroup(name string) string {
	var id []byte
	for _, b := range []byte(name) {
		if 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z' || strings.IndexByte("0123456789._@+|=-", b) >= 0 {
			id = append(id, b)
		} else {
			id = fmt.Appendf(id, "~%02X", b)
		}
	}
	return string(id)
}

// checkID rejects the IDs that would change the meaning of a URL: "me" is the backend itself, and "sessions/.." is
// the user. The server validates everything else.
func checkID(kind, id string) error {
	if id == "" || id == "." || id == ".." || (kind == "user" && id == "me") {
		return &Error{Code: ErrInvalidRequest, Detail: fmt.Sprintf("%q is not a valid %s ID", id, kind)}
	}
	return nil
}

// route is a URL below /v1, or the error of an ID in it.
type route struct {
	path  string
	query url.Values
	err   error
}

func userRoute(user string) route   { return route{}.item("user", user) }
func groupRoute(group string) route { return route{}.item("group", group) }
func roomRoute(room string) route   { return route{}.item("room", room) }

func (r route) item(kind, id string) route {
	r.err = cmp.Or(r.err, checkID(kind, id))
	return r.join(kind + "s").join(url.PathEscape(id))
}

func (r route) join(segment string) route {
	r.path += "/" + segment
	return r
}

// with adds a query parameter, unless its value is empty.
func (r route) with(name, value string) route {
	if value != "" {
		query := url.Values{name: {value}}
		maps.Copy(query, r.query)
		r.query = query
	}
	return r
}

func (r route) url(base string) string {
	return strings.TrimSuffix(base+"/v1"+r.path+"?"+r.query.Encode(), "?")
}
