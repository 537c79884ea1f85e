package appliance

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/task"
)

func TestPanicInAPartRaisesAnAlertAndDoesNotStopTheNode(t *testing.T) {
	cfg, _ := config.Parse(`host = "hq.company.test"`)
	n, err := New(cfg, environment.System("", slog.New(slog.DiscardHandler)), "test")
	if err != nil {
		t.Fatal(err)
	}
	n.life.SetStage("")
	g := lifecycle.NewGroup(func(err error) { t.Errorf("the node was stopped: %v", err) })
	defer g.Stop()
	fail := func(context.Context) error { panic("bug") }
	faulty := parts{{Name: "loop", Run: []func(context.Context) error{fail}, Tasks: []task.Task{{Name: "task", Step: task.Every(0, fail)}}}}
	if err := faulty.run(n, g, nil); err != nil {
		t.Fatal(err)
	}
	for _, work := range []string{"loop", "task"} {
		isAlert := func(c alerts.Condition) bool { return c.Name == alerts.InternalError && c.Subject == work }
		for changed := n.life.Changes.Wait(); !slices.ContainsFunc(n.alerts.Conditions(), isAlert); changed = n.life.Changes.Wait() {
			<-changed
		}
	}
}
