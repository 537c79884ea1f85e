package simtest

import (
	"slices"
	"testing"
	"time"

	"posthouse/mesh"
)

// publishes has an office publish data under a name.
func (o *Office) publishes(name, data string) {
	o.w.tb.Helper()
	o.w.note("%s publishes %s: %s", o.Name, name, data)
	if err := o.process().node.Publisher().Set(Ctx(), name, []byte(data)); err != nil {
		o.w.tb.Fatal(err)
	}
}

// published returns an office's copy of another's piece, or "" if it has none, and the copy's age.
func (o *Office) published(by mesh.NodeID, name string) (string, time.Duration) {
	p := o.process().node.Publisher()
	x, _ := p.Get(by, name)
	return string(x.Data), o.now().Sub(p.AsOf(by)).Round(time.Second)
}

func TestPublicationIsReadableAtEveryOffice(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq, plzen, praha := w.Office("hq"), w.Office("plzen"), w.Office("praha")
		const anna = "busy/anna"
		var (
			id  mesh.NodeID // plzen's
			err error
		)
		spread := func(data string, limit time.Duration, to ...*Office) {
			t.Helper()
			took := w.Until("it is known that "+data, limit, func() bool {
				return !slices.ContainsFunc(to, func(o *Office) bool { now, _ := o.published(id, anna); return now != data })
			})
			t.Logf("%q was known after %v", data, took)
		}
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		id, err = mesh.ParseNodeID(hq.sees("plzen").ID)
		if err != nil {
			t.Fatal(err)
		}
		for _, data := range []string{"one", "two", "three"} {
			plzen.publishes(anna, data)
			spread(data, 10*time.Second, hq, praha)
		}

		w.Cut("plzen").FromAll()
		time.Sleep(time.Minute)
		plzen.publishes(anna, "four")
		time.Sleep(time.Hour)
		hq.Stop()
		hq.Start()
		w.Until("hq serves", time.Minute, func() bool { return hq.sees("hq").State == serving })
		for _, o := range []*Office{hq, praha} {
			if data, age := o.published(id, anna); data != "three" || age < time.Hour || age > time.Hour+2*time.Minute {
				t.Errorf("%s answers %q, %v old", o.Name, data, age)
			}
		}
		w.Heal("plzen").FromAll()
		spread("four", time.Minute, hq, praha)

		plzen.Stop()
		old := plzen.image(t)
		plzen.Start()
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		plzen.publishes(anna, "five")
		plzen.publishes("busy/adam", "lost")
		spread("five", 10*time.Second, hq, praha)
		plzen.Kill()
		plzen.restore(t, old)
		plzen.Start()
		w.Until("plzen has noticed", time.Minute, func() bool { return plzen.condition("node.rolled-back") != "" })
		spread("four", time.Minute, hq, praha)
		if data, _ := hq.published(id, "busy/adam"); data != "" {
			t.Errorf("hq answers %q, which plzen knows nothing of", data)
		}

		if _, err = w.Revoke("plzen"); err != nil {
			t.Fatal(err)
		}
		spread("", 10*time.Second, hq, praha)
	})
}
