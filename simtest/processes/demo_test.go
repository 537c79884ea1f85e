package processes

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
)

func TestIntegrationDefaultDemoHasMeetingsAndNoRspamd(t *testing.T) {
	t.Parallel()
	m := upWith(t, Binary(t), []string{"hq"}, "--random-ports")
	m.WaitFor("the demo's room accepts", 20*time.Second, func() bool {
		return strings.Contains(m.events(m.User("hq", 0)), "PARTSTAT=ACCEPTED:mailto:"+m.State().Rooms[0].Address)
	})
	f, err := api.Filter.Call(t.Context(), m.API("hq"))
	if err != nil || !strings.HasPrefix(f.Rspamd, m.Node("hq").Address+":") {
		t.Errorf("the demo uses rspamd at %q, want an address of its own: %v", f.Rspamd, err)
	}
}
