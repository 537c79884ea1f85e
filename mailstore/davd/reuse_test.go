package davd

import (
	"net/http"
	"strings"
	"testing"

	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

func TestSyncTokenOfAnAddressesFormerMailboxIsRefused(t *testing.T) {
	s := newServer(t)
	sync := func(token string) (code int, next string) {
		request := `<d:sync-collection xmlns:d="DAV:"><d:sync-token>` + token +
			"</d:sync-token><d:sync-level>1</d:sync-level><d:prop><d:getetag/></d:prop></d:sync-collection>"
		code, body, _ := s.do(eva, "REPORT", Prefix+"calendars/eva@x/"+calendars.DefaultCalendar+"/", request)
		_, next, _ = strings.Cut(body, "<d:sync-token>")
		next, _, _ = strings.Cut(next, "<")
		return code, next
	}

	_, former := sync("")
	s.d.AddressVersion = func(mesh.MailboxID) uint32 { return 1 }
	_, current := sync("")
	for token, want := range map[string]int{former: http.StatusForbidden, current: http.StatusMultiStatus} {
		if code, _ := sync(token); code != want || former == current {
			t.Errorf("the token %q got %d, want %d", token, code, want)
		}
	}
}
