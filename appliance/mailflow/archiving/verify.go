package archiving

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
	"posthouse/transport/archive"
)

// Each office verifies its archives in a task, which stores its state after each file. The operations start that task and watch it.

const (
	// quickResult is how long a start waits, so that its response has the result for a small archive.
	quickResult = time.Second
	// maxRest bounds the rest after a file, which otherwise lasts as long as reading it did.
	maxRest = 10 * time.Second
	// maxPollPause is the longest time between two requests for an office's progress.
	maxPollPause = 15 * time.Second
	// silenceLimit is how long an office may fail to respond during a verification. It allows for a restart.
	silenceLimit = 10 * time.Minute
	// noLimit is the timeout for a whole verification.
	noLimit = 100 * 365 * 24 * time.Hour
)

// verification is this office's running or last verification.
type verification struct {
	apitypes.OfficeArchiveCheck
	Done      []mesh.NodeID        `json:"done,omitempty"` // the offices whose archives were verified
	DoneBytes int64                `json:"done_bytes,omitempty"`
	Of        mesh.NodeID          `json:"of,omitempty"` // the office to whose archive Current belongs
	Current   archive.Verification `json:"current,omitzero"`
}

const verificationKey laststatus.Key[verification] = "archive.verification"

// verifiedOffices returns the offices whose archives this office verifies, beginning with itself.
func (a *Archives) verifiedOffices() (offices []*domain.Node) {
	offices = append(offices, &domain.Node{ID: a.Offices.Self(), Name: a.Offices.Name()})
	for _, x := range a.state.Nodes() {
		if x.ID != a.Offices.Self() && (a.keeps(x.ID) || !x.Member()) {
			offices = append(offices, x)
		}
	}
	return offices
}

func (a *Archives) dirOf(office mesh.NodeID) string {
	if office == a.Offices.Self() {
		return a.dir()
	}
	return a.copyDir(office)
}

// runVerification is the step of the task. After a restart, it continues the verification that was running.
func (a *Archives) runVerification(ctx context.Context) (time.Duration, error) {
	v := verificationKey.Get(a.LastStatus)
	if !v.IsRunning {
		return task.UntilWoken, nil
	}
	offices := slices.DeleteFunc(a.verifiedOffices(), func(x *domain.Node) bool { return slices.Contains(v.Done, x.ID) })
	totalBytes := v.DoneBytes
	for _, x := range offices {
		totalBytes += archive.SizeBytes(a.Env.Disk, a.dirOf(x.ID))
	}

	restedAt := time.Now()
	pause := func() error {
		v.Percent = int(min(99, 100*(v.DoneBytes+v.Current.Bytes)/max(totalBytes, 1)))
		verificationKey.Set(a.LastStatus, v)
		mesh.Sleep(ctx, min(time.Since(restedAt), maxRest))
		restedAt = time.Now()
		return ctx.Err()
	}

	for _, x := range offices {
		if v.Of != x.ID {
			v.Of, v.Current = x.ID, archive.Verification{}
		}
		err := panics.Catch(a.Log, "archive verification", func() error { return v.Current.Continue(a.Env.Disk, a.dirOf(x.ID), pause) })
		if ctx.Err() != nil {
			return task.UntilWoken, nil
		}

		isAbsent := x.ID != a.Offices.Self() && !x.Member() && v.Current.Records == 0 // it had no archive, or other offices have the copy
		if !isAbsent || err != nil {
			v.Archives = append(v.Archives, a.describeResult(x, v.Current, err))
		}
		v.Done = append(v.Done, x.ID)
		v.DoneBytes += v.Current.Bytes
	}

	v.IsRunning, v.Percent = false, 100
	verificationKey.Set(a.LastStatus, verification{OfficeArchiveCheck: v.OfficeArchiveCheck})
	return task.UntilWoken, nil
}

// describeResult describes the verification of an office's archive, which failure has ended early unless it is nil.
func (a *Archives) describeResult(of *domain.Node, v archive.Verification, failure error) apitypes.VerifiedArchive {
	result := apitypes.VerifiedArchive{
		Office:     of.Name,
		StoredAt:   a.Offices.Name(),
		Copy:       of.ID != a.Offices.Self(),
		Records:    v.Records,
		VerifiedAt: a.Now().UTC().Truncate(time.Second),
	}
	if failure != nil {
		v.Flaws = append(v.Flaws, archive.Flaw{Number: v.Next, What: failure.Error()})
	}
	for _, f := range v.Flaws {
		result.Problems = append(result.Problems, fmt.Sprintf("record %d: %s", f.Number, f.What))
	}

	isReplaced := func(c alerts.Condition) bool { return c.Name == alerts.ArchiveReplaced && c.Subject == of.Name }
	if result.Copy && of.Member() && slices.ContainsFunc(a.Alerts.Conditions(), isReplaced) {
		result.Problems = append(result.Problems, fmt.Sprintf("record %d: missing or different in the archive for %s", v.Records, of.Name))
	}
	return result
}

// checkHere implements api.OfficeArchiveVerification.
func (a *Archives) checkHere(ctx context.Context, r apitypes.ArchiveCheckRequest) (apitypes.OfficeArchiveCheck, error) {
	if err := a.Lifecycle.CheckStarted(); err != nil {
		return apitypes.OfficeArchiveCheck{}, err
	}
	current := func() apitypes.OfficeArchiveCheck { return verificationKey.Get(a.LastStatus).OfficeArchiveCheck }
	if !r.Start {
		return current(), nil
	}

	a.starting.Lock()
	if !current().IsRunning {
		verificationKey.Set(a.LastStatus, verification{OfficeArchiveCheck: apitypes.OfficeArchiveCheck{StartedAt: a.Now(), IsRunning: true}})
		a.verificationWanted.Notify()
	}
	a.starting.Unlock()

	for pause := time.Millisecond; current().IsRunning && 2*pause < quickResult && mesh.Sleep(ctx, pause); {
		pause *= 2
	}
	return current(), nil
}

// check implements api.ArchiveVerification.
func (a *Archives) check(ctx context.Context, r apitypes.ArchiveCheckRequest) (out apitypes.ArchiveCheck, err error) {
	callRemote := func(ctx context.Context, c *api.Client) (apitypes.OfficeArchiveCheck, error) {
		return api.OfficeArchiveVerification.Call(ctx, c, r)
	}
	runLocal := func(ctx context.Context) (apitypes.OfficeArchiveCheck, error) { return a.checkHere(ctx, r) }

	out.Archives = []apitypes.VerifiedArchive{}
	out.Unreachable, err = api.CallAll(ctx, a.Offices, api.OfficeTimeout+quickResult, callRemote, runLocal,
		func(office string, check apitypes.OfficeArchiveCheck) {
			out.Archives = append(out.Archives, check.Archives...)
			if check.IsRunning {
				out.Running = append(out.Running, apitypes.ArchiveProgress{Office: office, Percent: check.Percent})
			}
		})
	sortCheck(&out)
	return out, err
}

func sortCheck(c *apitypes.ArchiveCheck) {
	slices.SortStableFunc(c.Archives, func(a, b apitypes.VerifiedArchive) int {
		return strings.Compare(a.Office+a.StoredAt, b.Office+b.StoredAt)
	})
	slices.SortFunc(c.Running, func(a, b apitypes.ArchiveProgress) int { return strings.Compare(a.Office, b.Office) })
}

// checkFunc calls api.OfficeArchiveVerification at one office.
type checkFunc func(context.Context, apitypes.ArchiveCheckRequest) (apitypes.OfficeArchiveCheck, error)

// await returns the result of the verification that check describes.
func (call checkFunc) await(ctx context.Context, check apitypes.OfficeArchiveCheck) ([]apitypes.VerifiedArchive, error) {
	heardAt := time.Now()
	for pause := quickResult; check.IsRunning; pause = min(2*pause, maxPollPause) {
		if !mesh.Sleep(ctx, pause) {
			return nil, context.Cause(ctx)
		}

		next, err := call(ctx, apitypes.ArchiveCheckRequest{})
		if err == nil && next.StartedAt.Before(check.StartedAt) { // a crash has erased its start
			next, err = call(ctx, apitypes.ArchiveCheckRequest{Start: true})
		}
		if err == nil {
			check, heardAt = next, time.Now()
		} else if time.Since(heardAt) > silenceLimit {
			return nil, err
		}
	}
	return check.Archives, nil
}

func verifyOffice(ctx context.Context, c *api.Client) ([]apitypes.VerifiedArchive, error) {
	call := checkFunc(func(ctx context.Context, r apitypes.ArchiveCheckRequest) (apitypes.OfficeArchiveCheck, error) {
		ctx, cancel := context.WithTimeout(ctx, silenceLimit)
		defer cancel()
		return api.OfficeArchiveVerification.Call(ctx, c, r)
	})

	check, err := call(ctx, apitypes.ArchiveCheckRequest{Start: true})
	if err != nil {
		return nil, err
	}
	return call.await(ctx, check)
}

// verify implements api.VerifyArchive.
func (a *Archives) verify(ctx context.Context) (out apitypes.ArchiveCheck, _ error) {
	here, err := a.checkHere(ctx, apitypes.ArchiveCheckRequest{Start: true})
	if err != nil {
		return out, err
	}

	var mu sync.Mutex
	out.Archives = []apitypes.VerifiedArchive{}
	out.Unreachable = a.Offices.CallOthers(ctx, noLimit, func(ctx context.Context, _ string, c *api.Client) error {
		archives, err := verifyOffice(ctx, c)
		mu.Lock()
		defer mu.Unlock()
		out.Archives = append(out.Archives, archives...)
		return err
	})

	own, err := checkFunc(a.checkHere).await(ctx, here)
	out.Archives = append(out.Archives, own...)
	sortCheck(&out)
	return out, err
}
