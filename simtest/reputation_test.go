package simtest

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// A rejection at the greeting defers the whole destination, so it is never the result of a message.
func TestRejectedGreetingsRaiseAnAlert(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		hq := w.Office("hq")
		must(api.ChangeReputation.Do(Ctx(), hq.API(), apitypes.ReputationChange{On: new(true), Lists: &[]string{"bl.example.test"}}))
		w.Outside.Shut()
		listener, err := w.listen(netip.AddrPortFrom(outsideAddr, 25).String())
		must(err)
		defer listener.Close()
		go func() {
			for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
				fmt.Fprint(c, "421 4.7.0 Your IP has a poor reputation\r\n")
				c.Close()
			}
		}()
		isRejected := func() bool {
			return slices.ContainsFunc(hq.Status().Conditions, func(c alerts.Condition) bool {
				return c.Name == alerts.ProviderRejects && strings.Contains(c.Text, "Your IP has a poor reputation")
			})
		}
		for i := range 3 {
			if isRejected() {
				t.Errorf("there is an alert after %d messages", i)
			}
			from, to := "hq@"+Domain, "somebody@"+outsideDomain
			c, err := w.smtp("hq", 587, from, testPassword)
			must(err)
			_, err = c.send(from, []string{to}, text(from, to, fmt.Sprint("offer ", i)))
			c.close()
			must(err)
			time.Sleep(3 * time.Minute)
		}
		w.Until("the alert is raised", time.Hour, isRejected)
		listener.Close()
		w.Outside.Open()
		w.Until("the alert is cleared", 2*time.Hour, func() bool { return !isRejected() })
	})
}
