package filtering

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/transport/filter"
)

// How rspamd and ClamAV are at each office, for an administrator who wants to switch the check
// on, or wonders about it.

const (
	// tryLimit is how long a page waits for them. ClamAV that is loading takes connections, and is silent.
	tryLimit = 3 * time.Second
	// tryAgain is how long a result is believed.
	tryAgain = 5 * time.Second
)

// tried is the last result.
type tried struct {
	at       time.Time
	programs *apitypes.ScannerStatus
}

// here does api.Filter.
func (f *Filter) here(ctx context.Context) (apitypes.Filter, error) {
	out, err := f.status(ctx)
	out.Scanners = f.programs(ctx)
	return out, err
}

// company does api.CompanyFilter.
func (f *Filter) company(ctx context.Context) (out apitypes.CompanyFilter, err error) {
	if out.Filter, err = f.here(ctx); err != nil {
		return out, err
	}
	out.Unreachable, err = f.everywhere(ctx, func(o apitypes.OfficeFilter) { out.Offices = append(out.Offices, o) })
	slices.SortFunc(out.Offices, func(a, b apitypes.OfficeFilter) int { return strings.Compare(a.Office, b.Office) })
	return out, err
}

// everywhere calls ask for every other office and here for this one, and returns the names of the
// offices that did not respond. A branch-only office queries only itself.
func (f *Filter) everywhere(ctx context.Context, add func(apitypes.OfficeFilter)) (silent []string, err error) {
	there := func(ctx context.Context, c *api.Client) (*apitypes.ScannerStatus, error) {
		if x, err := api.Filter.Call(ctx, c); err != nil || x.Scanners != nil {
			return x.Scanners, err
		}
		// An office of before says only whether rspamd answers.
		_, err := api.TestFilter.Call(ctx, c, apitypes.FilterTest{Text: []byte("Subject: Posthouse tests the filter\r\n\r\n")})
		if e, ok := errors.AsType[*apitypes.Error](err); ok && e.Code == "filter.down" {
			return &apitypes.ScannerStatus{State: apitypes.ScannersUnavailable, Text: unanswered, NextStep: asRoot + "systemctl start rspamd"}, nil
		}
		return &apitypes.ScannerStatus{State: apitypes.ScannersWorking, Text: "rspamd is running"}, err
	}
	return api.CallAll(ctx, f.Offices, api.OfficeTimeout, there,
		func(ctx context.Context) (*apitypes.ScannerStatus, error) { return f.programs(ctx), nil },
		func(office string, p *apitypes.ScannerStatus) {
			add(apitypes.OfficeFilter{Office: office, ScannerStatus: *p})
		})
}

// programs says how rspamd and ClamAV are on this machine.
func (f *Filter) programs(ctx context.Context) *apitypes.ScannerStatus {
	f.mu.Lock()
	last := f.tried
	f.mu.Unlock()
	if last.programs != nil && time.Since(last.at) < tryAgain {
		return last.programs
	}
	limited, cancel := context.WithTimeoutCause(ctx, tryLimit, filter.ErrScanner)
	defer cancel()
	err := f.Try(limited)
	if err == nil {
		f.scanned.Store(true)
	}
	p := f.explain(err)
	if ctx.Err() == nil {
		f.mu.Lock()
		f.tried = tried{time.Now(), &p}
		f.mu.Unlock()
	}
	return &p
}

// asRoot stands before what is to be typed: not every machine has sudo.
const (
	asRoot     = "As root: "
	unanswered = "rspamd is not responding"
)

// explain puts the result of a try into words for people.
func (f *Filter) explain(err error) apitypes.ScannerStatus {
	there := func(pattern string) bool { return f.Env.IsInstalled == nil || f.Env.IsInstalled(pattern) }
	at, _ := netip.ParseAddrPort(f.Config.Rspamd)
	switch {
	case err == nil:
		return apitypes.ScannerStatus{State: apitypes.ScannersWorking, Text: "rspamd and ClamAV are running"}
	case errors.Is(err, filter.ErrNotSetUp):
		return apitypes.ScannerStatus{State: apitypes.ScannersSpamOnly, Text: "rspamd is running but is not configured to use ClamAV",
			NextStep: asRoot + "posthouse filter setup && systemctl restart rspamd"}
	case errors.Is(err, filter.ErrScanner) && !there("/usr/sbin/clamd"):
		return apitypes.ScannerStatus{State: apitypes.ScannersUnavailable, Text: "ClamAV is not installed",
			NextStep: asRoot + "apt install clamav-daemon"}
	case errors.Is(err, filter.ErrScanner) && f.isClamAVOff() && !f.IsEnabled():
		return apitypes.ScannerStatus{State: apitypes.ScannersWorking, Text: "rspamd is running, and ClamAV starts when the filter is turned on"}
	case errors.Is(err, filter.ErrScanner) && !f.scanned.Load() && !there("/var/lib/clamav/main.*"):
		return apitypes.ScannerStatus{State: apitypes.ScannersLoading, Text: "ClamAV is downloading virus definitions",
			NextStep: "ClamAV will start automatically in a few minutes"}
	case errors.Is(err, filter.ErrScanner):
		return apitypes.ScannerStatus{State: apitypes.ScannersLoading, Text: "ClamAV is not responding",
			NextStep: "ClamAV takes about a minute to start. If the problem persists, run as root: systemctl restart clamav-daemon"}
	case at.Addr().IsLoopback() && !there("/usr/bin/rspamd"):
		return apitypes.ScannerStatus{State: apitypes.ScannersUnavailable, Text: "rspamd is not installed",
			NextStep: asRoot + "apt install rspamd clamav-daemon"}
	}
	return apitypes.ScannerStatus{State: apitypes.ScannersUnavailable, Text: unanswered, NextStep: asRoot + "systemctl restart rspamd"}
}
