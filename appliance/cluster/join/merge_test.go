package join

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"

	"posthouse/mesh"
)

func TestANodeThatBringsUsersSkipsOlderServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		older, updated := *w.door, *w.door
		older.Admit = func(context.Context, mesh.KeyHash, *Request, netip.AddrPort, mesh.ID, string) Verdict {
			return Verdict{Code: "join.token", Text: "The join token was revoked."}
		}
		updated.Company = func() Company { return Company{ID: mesh.ID{1}, Domain: "company.test"} }
		updated.Merge = func(context.Context, Caller, []byte) ([]byte, *Verdict) { return nil, nil }
		servers, dial := map[string]*Server{"10.0.0.3:44337": &older, "10.0.0.1:44337": &updated}, w.joiner.Dial
		w.joiner.Dial = func(ctx context.Context, addr string, _ HTTPS, checkKey func(mesh.KeyHash) error) (*Session, error) {
			w.door = servers[addr]
			return dial(ctx, "10.0.0.1:44337", HTTPS{}, checkKey)
		}
		in := Intent{Target: w.token.Encode(), JoinAddresses: "10.0.0.3,10.0.0.1"}
		for _, w.joiner.NeedsMerge = range []bool{false, true} {
			if _, err := w.joiner.Try(t.Context(), in); (err == nil) != w.joiner.NeedsMerge {
				t.Errorf("NeedsMerge is %t: %v", w.joiner.NeedsMerge, err)
			}
		}
	})
}
