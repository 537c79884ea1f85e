package clock

import (
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
)

const day = 24 * time.Hour

type office struct {
	*testing.T
	rows   *rows.Store
	guard  *Guard
	offset time.Duration // of the wall clock
}

func (o *office) wall() time.Time { return time.Now().Round(0).Add(o.offset) }

func (o *office) must(err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

func (o *office) start() {
	if o.guard = NewGuard(o.wall); o.guard.Now().Unix() != 0 {
		o.Error("a guard that is not loaded lets data expire")
	}
	o.must(o.guard.Load(o.rows))
}

func (o *office) run(d time.Duration, isDisputed bool) {
	o.must(o.guard.Save(o.Context(), isDisputed))
	time.Sleep(d)
	o.must(o.guard.Save(o.Context(), isDisputed))
}

func TestGuard(t *testing.T) {
	for name, test := range map[string]struct {
		story func(*office)
		lag   time.Duration
	}{
		"a night off":                 {func(o *office) { time.Sleep(12 * time.Hour); o.start() }, 0},
		"a weekend off":               {func(o *office) { time.Sleep(3 * day); o.start() }, 2 * day},
		"a start with a wrong date":   {func(o *office) { o.offset = 400 * day; o.start() }, 400 * day},
		"a small jump":                {func(o *office) { o.offset = 3 * day; o.run(29*day, false) }, 3 * day},
		"a restart after a jump":      {func(o *office) { o.offset = 400 * day; o.run(day, false); o.start() }, 400 * day},
		"a corrected clock":           {func(o *office) { o.offset = 400 * day; o.run(day, false); o.offset = 0 }, 0},
		"a clock in the past":         {func(o *office) { o.offset = -400 * day }, 0},
		"a return from the past":      {func(o *office) { o.offset = -400 * day; o.run(day, false); o.offset = 0 }, 400 * day},
		"a month after a jump":        {func(o *office) { o.offset = 400 * day; o.run(30*day, false) }, 0},
		"a month that others dispute": {func(o *office) { o.offset = 400 * day; o.run(31*day, true) }, 400 * day},
		"a second jump": {func(o *office) {
			o.offset = 3 * day
			o.run(29*day, false)
			o.offset = 400 * day
			o.run(2*day, false)
		}, 400 * day},
		"the original stored form": {func(o *office) {
			o.must(o.rows.Update(o.Context(), "clock/guard", func(t *rows.Tx) error {
				t.Put("clock/guard", []byte(`{"wall":946684800,"lag":7200,"probation":3600}`)) // the start of the bubble
				return nil
			}))
			o.start()
			o.run(time.Minute, false)
		}, 2 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := journaltest.NewDisk(t).Open(t)
				o := &office{T: t, rows: rows.New(j, time.Now)}
				o.must(j.Start(t.Context()))
				o.start()
				o.run(0, false)
				test.story(o)
				if lag := o.wall().Sub(o.guard.Now()).Truncate(time.Minute); lag != test.lag {
					t.Errorf("the guard is %v behind the wall clock, want %v", lag, test.lag)
				}
			})
		})
	}
}
