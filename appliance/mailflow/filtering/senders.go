package filtering

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
	"posthouse/transport/filter"
)

// editTimeout covers an election and the commit.
const editTimeout = 20 * time.Second

// listSenders implements api.Senders.
func (f *Filter) listSenders(context.Context) (apitypes.SenderLists, error) {
	senders := f.settings().Senders
	lists := apitypes.SenderLists{Allowed: []string{}, Blocked: []string{}, MaxBytes: filter.MaxSenderBytes}
	for _, entry := range slices.Sorted(maps.Keys(senders)) {
		if lists.UsedBytes += len(entry) + 2; senders[entry] == filter.Allowed {
			lists.Allowed = append(lists.Allowed, entry)
		} else {
			lists.Blocked = append(lists.Blocked, entry)
		}
	}
	return lists, nil
}

var errNoMaster = apitypes.Errorf(apitypes.Unavailable, "senders.unavailable",
	"The master office did not confirm the change to the sender lists. Try again later.")

// changeSenders implements api.ChangeSenders.
func (f *Filter) changeSenders(ctx context.Context, change apitypes.SenderChange) (result apitypes.SenderChangeResult, err error) {
	wanted, err := parseSenderChange(change)
	if err != nil {
		return result, err
	}

	// A proposed change takes effect even if the caller hangs up, so its details must still reach the audit log.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), editTimeout)
	defer cancel()
	err = explainLimit(f.Company.Update(ctx, func() (domain.Body, error) {
		senders := filter.Parse(Declared.Values(f.state)).Senders
		result = applySenderChange(senders, wanted)
		if len(result.Allowed)+len(result.Blocked)+len(result.Removed) == 0 {
			return nil, nil
		}
		values, err := senders.Encode()
		if err != nil {
			return nil, apitypes.Errorf(apitypes.Conflict, "senders.full", "The sender lists are limited to %d KB in total, "+
				"or about 2,000 entries. Remove entries, or replace individual addresses with their domain.", filter.MaxSenderBytes>>10)
		}
		command := &domain.SetSettings{Values: map[string]string{}}
		for key, text := range values {
			if err := Declared.Put(command.Values, key, text); err != nil {
				return nil, err
			}
		}
		return command, nil
	}))
	if errors.Is(err, context.DeadlineExceeded) {
		err = errNoMaster
	}
	if err != nil {
		return result, err
	}
	changes := apitypes.SenderChangeResult{Allowed: result.Allowed, Blocked: result.Blocked, Removed: result.Removed}
	for _, line := range changes.Describe() {
		if err := f.Company.RecordAudit(ctx, strings.TrimSuffix(line, ".")); err != nil { // the log still shows who changed the lists
			f.Log.Warn("cannot record the details of a change of the sender lists", "err", err)
		}
	}
	return result, nil
}

// explainLimit returns the error of a change of the settings, with advice if they are full.
func explainLimit(result domain.Result, err error) error {
	if result.Code == domain.Limit {
		return apitypes.Errorf(apitypes.Conflict, "filter.full",
			"There is not enough space in the company's settings for this change. Remove senders or other settings that you no longer need.")
	}
	return err
}

// parseSenderChange returns the requested listing of each entry in a change.
func parseSenderChange(change apitypes.SenderChange) (filter.Senders, error) {
	wanted := filter.Senders{}
	for _, x := range []struct {
		listing filter.Listing
		texts   []string
	}{{filter.Allowed, change.Allow}, {filter.Blocked, change.Block}, {filter.Unlisted, change.Remove}} {
		for _, text := range x.texts {
			entry, ok := filter.ParseSender(text)
			if !ok {
				return nil, apitypes.Errorf(apitypes.Usage, "senders.invalid",
					"The entry %.100q is not an address such as anna@example.com or a domain such as example.com.", text)
			}
			if listing, isRepeated := wanted[entry]; isRepeated && listing != x.listing {
				return nil, apitypes.Errorf(apitypes.Usage, "senders.conflict", "Choose only one of allow, block and remove for %s.", entry)
			}
			wanted[entry] = x.listing
		}
	}
	if len(wanted) == 0 {
		return nil, apitypes.Errorf(apitypes.Usage, "senders.none", "Enter at least one address or domain.")
	}
	return wanted, nil
}

// applySenderChange gives each entry of wanted its listing in senders.
func applySenderChange(senders, wanted filter.Senders) (result apitypes.SenderChangeResult) {
	for _, entry := range slices.Sorted(maps.Keys(wanted)) {
		before, after := senders[entry], wanted[entry]
		switch {
		case before == after && after == filter.Unlisted:
			result.NotListed = append(result.NotListed, entry)
		case before == after:
			result.Unchanged = append(result.Unchanged, entry)
		case after == filter.Unlisted:
			delete(senders, entry)
			result.Removed = append(result.Removed, entry)
		default:
			if senders[entry] = after; after == filter.Allowed {
				result.Allowed = append(result.Allowed, entry)
			} else {
				result.Blocked = append(result.Blocked, entry)
			}
			if before != filter.Unlisted {
				result.Moved = append(result.Moved, entry)
			}
		}
	}
	return result
}
