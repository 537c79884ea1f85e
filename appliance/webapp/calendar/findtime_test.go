package calendar

import (
	"html"
	"net/url"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/appliance/webapp/portal"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/freebusy"
)

// addPlanner adds the find-a-time page. From 9:00 on Monday, Jan is busy until 10:00, Eva until 11:00, and the room until 13:00.
func (o *office) addPlanner() {
	busyHours := map[string]time.Duration{jan.Address: 1, eva.Address: 2, "big@x": 4}
	planner, err := scheduling.New(scheduling.Deps{Now: o.deps.Now, TimeZone: o.deps.Zone, Log: o.deps.Log,
		Invitees: func() []scheduling.Invitee { return nil }, UnreachableHome: func(portal.User) string { return "" },
		Availability: func(address string, within freebusy.Interval) scheduling.Availability {
			if busyHours[address] == 0 {
				return scheduling.Availability{}
			}
			busy := freebusy.Interval{Start: now, End: now.Add(busyHours[address] * time.Hour)}
			return scheduling.Availability{Until: within.End, Busy: []freebusy.Busy{{Interval: busy}}}
		}})
	if err != nil {
		o.Fatal(err)
	}
	o.deps.FindTime = planner.ServeEventTimes
	o.mux.Handle("GET /plan/plan.css", planner.StyleSheetHandler())
}

// press submits the form of a page with the first button that has the given label, and returns the next page.
func (o *office) press(page, label string) string {
	o.Helper()
	button := regexp.MustCompile(`name="(\w+)" value="([^"]*)"[^>]*>` + label + `<`).FindStringSubmatch(page)
	if button == nil {
		o.Fatalf("no button %q in %s", label, page)
	}
	f := form(page)
	f.Set(button[1], html.UnescapeString(button[2]))
	_, page, _ = o.send(Path+"/event", f)
	return page
}

const weeklyMeeting = "DTSTART:20270104T150000Z\nDURATION:PT1H\nRRULE:FREQ=WEEKLY\nORGANIZER:mailto:eva@x\nATTENDEE:mailto:jan@x"

func TestFindATimeChangesOnlyTheTime(t *testing.T) {
	const blank = Path + "/event?day=2027-01-11&from=16:00"
	occurrence := eventURL("1.ics", "20270111T150000Z")
	for _, c := range []struct {
		name           string
		who            portal.User
		url            string
		edits, changes string
	}{
		{"new, with a room", eva, blank, "private=yes&free=yes&repeats=week&guest=jan@x&guest=big@x&guest=pat@example.net&to=16:50",
			"from=13:00&to=13:50"},
		{"occurrence", eva, occurrence, "private=yes", "from=11:00&to=12:00"},
		{"following, without a guest", eva, occurrence, "scope=later&keep=&repeat-end=count&repeat-count=5", "from=11:00&to=12:00"},
		{"delegate", jan, blank, "in=" + url.QueryEscape(evas), "from=11:00&to=12:00"},
		{"another time zone", eva, blank, "zone=New+York", "from=05:00&to=06:00"},
		{"several days", eva, blank, "allday=yes&last=2027-01-13", "from=11:00&to=12:00&last="},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := sharedWithWriter(t, calendarOf("1", weeklyMeeting))
			o.who = eva
			stored := o.stored()[0]
			o.who = c.who
			o.addPlanner()
			set := func(f url.Values, query string) url.Values {
				fields, _ := url.ParseQuery(query)
				for name, values := range fields {
					f[name] = values
				}
				return f
			}
			_, page, _ := o.send(Path+"/event", set(form(o.get(c.url)),
				c.edits+"&do=add-reminder&title=Review&place=York&note="+strings.Repeat("%22ž%26%0D%0A", 2000)+"end"))
			want, suggestions := form(page), o.press(page, "Find a time for everyone")
			check := func(page string) {
				t.Helper()
				got := form(page)
				got["told"], want["told"] = nil, nil // the warnings depend on the time
				if !reflect.DeepEqual(got, want) {
					t.Errorf("got  %.40q\nwant %.40q", got, want)
				}
			}
			check(o.press(o.press(suggestions, "Show later times"), "Back"))
			set(want, c.changes).Del("allday")
			check(o.press(suggestions, "Select"))
			o.wantOnlyForEva(stored)
		})
	}
}

func TestFindATimeDoesNotHideAnotherEdit(t *testing.T) {
	o := newOffice(t)
	o.addPlanner()
	o.storeForEva(calendarOf("1", weeklyMeeting))
	suggestions := o.press(o.get(eventURL("1.ics", "")), "Find a time for everyone")
	o.storeForEva(calendarOf("1", weeklyMeeting+"\nCLASS:PRIVATE"))
	wantTexts(t, o.press(suggestions, "Select"), []string{"This event has changed"})
}

func TestPartFindATime(t *testing.T) {
	o := newOffice(t)
	o.addPlanner()
	b, address := startBrowser(t, o)
	b.Open(address + "/event?day=2027-01-12&from=16:00&guest=jan@x&guest=big@x&guest=pat@example.net")
	b.Fill("[name=title]", "Salary review")
	browsertest.Eval[bool](b, `!!(window.guestsBefore = document.querySelector("#guests"))`)
	chooseOption(b, "[name=repeats]", "Weekly")
	b.Wait(`!window.guestsBefore.isConnected`)
	b.WaitText(".repeat-summary", "Weekly")
	b.Click("[value=add-reminder]")
	b.Click("[name=private]")
	b.Click("[value=plan]")
	chooseOption(b, "[name=minutes]", "90")
	b.Click(".ask .main")
	b.WaitText(".choice", "08:00 – 09:30")
	b.Audit()
	b.Click(".choice button")
	b.Wait(`document.querySelector("[name=to]")?.value === "09:30"`)
	b.Click("[value=save]")
	b.WaitVisible(".days .did")
	wantTexts(t, strings.ReplaceAll(strings.Join(o.stored(), ""), "\r\n ", ""),
		[]string{"Salary review", "20270112T080000", "CLASS:PRIVATE", "FREQ=WEEKLY", "-PT10M", "jan@x", "big@x", "pat@example.net"})
}
