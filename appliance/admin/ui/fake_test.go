package ui

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/listimport"
	"posthouse/appliance/users/portal"

	"github.com/prometheus/client_golang/prometheus"
)

// fakeOps answers reads with hostile texts and records changes.
type fakeOps struct {
	hiddenRecord atomic.Pointer[apitypes.DNSRecord]

	routes fakeRoutes

	merge   fakeMerge
	footer  fakeFooter
	offices fakeOffices
	backup  atomic.Pointer[apitypes.Backup] // if set, the backup status, which ChangeBackup updates

	retention    fakeRetention
	filtering    fakeFiltering
	approved     string
	deleted      bool          // the administrator
	role         apitypes.Role // of who logs in; "" for a mesh admin
	made         []string      // people
	asked        []apitypes.DirectoryChange
	released     apitypes.QueueSelector
	group        apitypes.GroupChange
	groups       []apitypes.Group // in addition to one with hostile texts
	users        []apitypes.User  // likewise
	settings     apitypes.SettingsChange
	changed      apitypes.AdministratorChange
	status       *apitypes.Status // nil: hostile
	steps        []apitypes.ChecklistStep
	aside        apitypes.StepChange
	from         string // administrators may come from there
	filter       apitypes.CompanyFilter
	filterChange map[string]string
	did          []string     // to people who were chosen
	left         atomic.Int32 // messages that wait no more, the first ones
	updates      apitypes.Updates
	restarts     apitypes.Restarts
	machine      apitypes.Machine
	updated      string // an office
	leaver       *apitypes.User
	rules        *apitypes.MailRules // of the leaver; nil: the office is away
	ruleSummary  apitypes.RuleSummary
	leaving      apitypes.Offboarding
	moves        []apitypes.Move // nil: one move with hostile texts
	references   apitypes.ReferenceList
	devices      []apitypes.Device
	putDevice    apitypes.Device
	tlsFailures  apitypes.TLSFailures
	rulesChange  apitypes.MailRulesChange
	userChange   apitypes.UserChange
	shared       []apitypes.SharedMailbox
	sharedChange apitypes.SharedMailboxChange
	migration    fakeMigration
}

var otherOffice = netip.MustParseAddr("198.51.100.7")

func (f *fakeOps) Status(context.Context) (apitypes.Status, error) {
	if f.status != nil {
		return *f.status, nil
	}
	return apitypes.Status{Node: "hq", Domain: evil, Master: "hq", Term: 3, Health: apitypes.Health{Summary: evil},
		Conditions: []alerts.Condition{{Name: "x", Text: evil, NextStep: evil}},
		Members: []apitypes.Member{{Name: "hq", State: "serving", Role: "master"},
			{Name: evil, State: "unreachable", Role: "voter", RTTMillis: 12}},
		JoinProgress: []string{evil}}, nil
}

func (f *fakeOps) PendingNodes(context.Context) ([]apitypes.PendingJoin, error) {
	return []apitypes.PendingJoin{{ID: "1", Name: evil, Code: "AB-CD"}}, nil
}

func (f *fakeOps) Forked(context.Context) ([]apitypes.DiscardedChange, error) {
	return []apitypes.DiscardedChange{{Description: evil}}, nil
}

func (f *fakeOps) CompanyQueue(context.Context) (apitypes.CompanyQueue, error) {
	q := apitypes.CompanyQueue{Unreachable: []string{evil}}
	for _, id := range []string{"q1", "q2", "q3"}[f.left.Load():] {
		q.Entries = append(q.Entries, apitypes.QueueEntry{ID: id, MessageID: id, From: evil, Destination: evil,
			Recipients: []apitypes.QueueRecipient{{Address: evil, LastReply: evil}}})
	}
	return q, nil
}

func (f *fakeOps) Users(context.Context) ([]apitypes.User, error) {
	us := append([]apitypes.User{{Address: evil, Name: evil}}, f.users...)
	if f.leaver != nil {
		us = append(us, *f.leaver)
	}
	for _, made := range f.made {
		us = append(us, apitypes.User{Address: made})
	}
	return us, nil
}

func (f *fakeOps) Groups(context.Context) ([]apitypes.Group, error) {
	return append([]apitypes.Group{{Address: evil, Name: evil, Members: []string{evil}}}, f.groups...), nil
}

func (f *fakeOps) Aliases(context.Context) ([]apitypes.Alias, error) {
	return []apitypes.Alias{{Address: evil}}, nil
}

func (f *fakeOps) Overview(context.Context) (apitypes.Overview, error) {
	return apitypes.Overview{Delivered: []int{1, 2}, Offices: []apitypes.OfficeAvailability{{Name: "hq", Online: []bool{true, false}}},
		Events: []apitypes.Event{{Text: evil, By: evil}}}, nil
}

func (f *fakeOps) Trace(context.Context, apitypes.TraceRequest) (apitypes.Trace, error) {
	return apitypes.Trace{Unreachable: []string{evil},
		Messages: []apitypes.TracedMessage{{ID: "1", From: evil, Subject: evil,
			Steps: []apitypes.TraceStep{{Action: "delivered", To: []string{evil}, Detail: evil}}}}}, nil
}

func (f *fakeOps) Moves(context.Context) ([]apitypes.Move, error) {
	if f.moves != nil {
		return f.moves, nil
	}
	return []apitypes.Move{{User: evil, From: evil, State: apitypes.MoveCopying, TotalBytes: 1}}, nil
}

func (f *fakeOps) DeletedUsers(context.Context) ([]apitypes.User, error) {
	return []apitypes.User{{Address: evil}}, nil
}

func (f *fakeOps) Rooms(context.Context) ([]apitypes.Room, error) {
	return []apitypes.Room{{Address: evil, Name: evil}}, nil
}

func (f *fakeOps) Settings(context.Context) (apitypes.Settings, error) {
	return apitypes.Settings{AdminsFrom: f.from, Smarthost: evil, MailServers: apitypes.MailServers{Host: evil},
		LocalDNS: &apitypes.LocalDNSRecord{Office: evil, Name: evil, Address: evil}}, nil
}

func (f *fakeOps) Tokens(context.Context) ([]apitypes.Token, error) {
	return append(f.offices.tokens(), apitypes.Token{ID: evil, State: "open"}), nil
}

func (f *fakeOps) Administrators(context.Context) ([]apitypes.Administrator, error) {
	return []apitypes.Administrator{{Name: evil}}, nil
}

func (f *fakeOps) CreateUser(_ context.Context, r apitypes.UserChange) (apitypes.User, error) {
	if r.Address == "deleted@x" && !r.New {
		return apitypes.User{}, &apitypes.Error{Kind: apitypes.Conflict, Code: "user.deleted", Text: "She was deleted.",
			NextStep: "posthouse user restore"}
	}
	if len(*r.Password) < 10 {
		return apitypes.User{}, apitypes.Errorf(apitypes.Usage, "user.password", "That is too short.")
	}
	f.made = append(f.made, r.Address)
	if r.Address == "slow@x" { // as a password's hash is
		time.Sleep(500 * time.Millisecond)
	}
	return apitypes.User{Address: r.Address, Home: "hq"}, nil
}

func (f *fakeOps) ChangeUser(_ context.Context, r apitypes.UserChange) (apitypes.User, error) {
	f.userChange = r
	switch {
	case r.SendAs != nil || r.AddSendAs != nil:
		return apitypes.User{Address: r.Address}, nil
	case r.Address == "gone@x":
		return apitypes.User{}, apitypes.Errorf(apitypes.NotFound, "user.unknown", "There is nobody.")
	case r.Disabled != nil:
		f.did = append(f.did, r.Address+map[bool]string{true: " off", false: " on"}[*r.Disabled])
		return apitypes.User{}, nil
	case r.Quota != nil:
		f.did = append(f.did, fmt.Sprint(r.Address, " ", *r.Quota>>20))
		return apitypes.User{}, nil
	}
	if *r.NewAddress == "taken@x" {
		return apitypes.User{}, apitypes.Errorf(apitypes.Conflict, "user.exists", "That is somebody else's.")
	}
	return apitypes.User{Address: *r.NewAddress}, nil
}

func (f *fakeOps) Approve(_ context.Context, r apitypes.JoinApproval) error {
	f.approved = r.ID
	return nil
}

func (f *fakeOps) Archive(context.Context) (apitypes.Archive, error) {
	return apitypes.Archive{On: true, Unreachable: []string{evil}}, nil
}

func (f *fakeOps) SearchArchive(_ context.Context, q apitypes.ArchiveSearch) (apitypes.ArchiveSearchResult, error) {
	found := apitypes.ArchiveSearchResult{Messages: []apitypes.ArchivedMessage{{Office: evil, Number: 7, From: evil, To: []string{evil},
		Subject: evil}}}
	if q.Text == "two pages" && q.Page == "" {
		found.NextPage = "hq=7"
	}
	return found, nil
}

func (f *fakeOps) ArchiveVerification(_ context.Context, r apitypes.ArchiveCheckRequest) (check apitypes.ArchiveCheck, _ error) {
	if r.Start {
		check.Running = []apitypes.ArchiveProgress{{Office: "plzen", Percent: 12}}
		check.Archives = []apitypes.VerifiedArchive{{Office: "hq", StoredAt: "hq", VerifiedAt: time.Now()}}
	}
	return check, nil
}

// ReadArchiveExport returns one message for each of two chunks.
func (f *fakeOps) ReadArchiveExport(_ context.Context, at apitypes.ArchiveExportPosition) (apitypes.ArchiveExportChunk, error) {
	item := apitypes.ExportedItem{Text: []byte("Subject: x\r\n\r\nFrom here\r\n")}
	return apitypes.ArchiveExportChunk{Items: []apitypes.ExportedItem{item}, IsLast: at.Chunk == 1}, nil
}

func (f *fakeOps) ArchivedText(context.Context, apitypes.ArchivedRef) (apitypes.ArchivedContent, error) {
	return apitypes.ArchivedContent{Text: []byte("Subject: x\r\n\r\nFrom here\r\n")}, nil
}

func (f *fakeOps) Domains(context.Context) ([]apitypes.Domain, error) {
	return []apitypes.Domain{{Name: evil, Aliases: []string{evil}, CatchAll: evil}}, nil
}

func (f *fakeOps) served() []api.Route {
	return append(slices.Concat(f.userPageRoutes(), f.migration.routes(), f.merge.routes(), f.footer.routes(), f.retention.routes(),
		f.filtering.routes(), f.offices.routes()),
		api.CompanyRules.Handle(func(context.Context) ([]apitypes.CompanyRule, error) { return nil, nil }),
		api.CollectedMailboxes.Handle(func(context.Context) ([]apitypes.CollectedMailbox, error) {
			return []apitypes.CollectedMailbox{{Name: "shop", IntervalMinutes: 5, LastRun: &apitypes.CollectRun{Pending: 1}}}, nil
		}),
		api.Status.Handle(f.Status),
		api.PendingNodes.Handle(f.PendingNodes),
		api.DiscardedChanges.Handle(f.Forked),
		api.BranchReports.Handle(func(context.Context) ([]apitypes.BranchReport, error) { return nil, nil }),
		api.WhatIf.Handle(func(context.Context, apitypes.WhatIfRequest) (apitypes.WhatIf, error) {
			risk := apitypes.Answer{Topic: apitypes.TopicUsers, Code: evil, Level: apitypes.AnswerProblem, Text: evil,
				Remedy: &apitypes.Remedy{Code: apitypes.RemedyLocalDNS, Office: evil}}
			return apitypes.WhatIf{Summary: evil, Offices: []apitypes.OfficeWhatIf{{Office: evil, Role: evil, Cut: []apitypes.Answer{risk}}}}, nil
		}),
		api.Replicas.Handle(func(context.Context) (apitypes.Replicas, error) {
			list := apitypes.Replicas{On: true}
			for _, state := range []apitypes.ReplicaState{apitypes.ReplicasUnplaced, apitypes.ReplicasCopying, apitypes.ReplicasReplicating,
				apitypes.ReplicasInterrupted, apitypes.ReplicasDiverged, apitypes.ReplicasHomeDown} {
				list.Offices = append(list.Offices, apitypes.ReplicaStatus{Office: evil, At: evil, State: state, Mailboxes: 2, LagSeconds: 4,
					TotalBytes: 9, Diverged: []string{evil}, Error: evil, Summary: evil, CanFailOver: true,
					FirstCopy: apitypes.CopyProgress{CopiedBytes: 3e9, TotalBytes: 9e9, BytesPerSecond: 150e3, LimitBitsPerSecond: 1e6}.WithEstimate(),
					Drill:     &apitypes.Drill{Problems: []string{evil}}})
			}
			return list, nil
		}),
		api.CompanyQueue.Handle(f.CompanyQueue), api.Users.Handle(f.Users), api.Moves.Handle(f.Moves), api.Groups.Handle(f.Groups),
		api.Aliases.Handle(f.Aliases), api.Overview.Handle(f.Overview), api.Trace.Handle(f.Trace), api.DeletedUsers.Handle(f.DeletedUsers),
		api.Rooms.Handle(f.Rooms), api.FreeBusy.Handle(fakeBookings),
		api.SharedMailboxes.Handle(func(context.Context) ([]apitypes.SharedMailbox, error) { return f.shared, nil }),
		api.ChangeSharedMailbox.Handle(func(_ context.Context, r apitypes.SharedMailboxChange) (apitypes.SharedMailbox, error) {
			f.sharedChange = r
			return apitypes.SharedMailbox{}, nil
		}),
		api.Settings.Handle(f.Settings), api.Domains.Handle(f.Domains), api.Tokens.Handle(f.Tokens),
		api.Administrators.Handle(f.Administrators), api.CreateUser.Handle(f.CreateUser), api.ChangeUser.Handle(f.ChangeUser),
		api.ApproveJoin.Handle(api.NoResult(f.Approve)), api.Archive.Handle(f.Archive), api.SearchArchive.Handle(f.SearchArchive),
		api.ReadArchiveExport.Handle(f.ReadArchiveExport),
		api.StartArchiveExport.Handle(func(context.Context, apitypes.ArchiveSearch) (e apitypes.ArchiveExport, _ error) { return e, nil }),
		api.Holds.Handle(func(context.Context, apitypes.HoldQuery) (apitypes.HoldList, error) {
			return apitypes.HoldList{Holds: []apitypes.Hold{{User: evil, Address: evil, Home: evil, Note: evil}}}, nil
		}),
		api.ShowArchived.Handle(f.ArchivedText), api.ArchiveVerification.Handle(f.ArchiveVerification),
		api.ChangeAdministrator.Handle(api.NoResult(func(_ context.Context, r apitypes.AdministratorChange) error { f.changed = r; return nil })),
		api.Backup.Handle(func(context.Context) (apitypes.Backup, error) {
			if b := f.backup.Load(); b != nil {
				return *b, nil
			}
			made := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
			return apitypes.Backup{On: true, To: evil, Offices: []apitypes.OfficeBackup{{Office: "hq",
				Stored: []apitypes.StoredBackup{{Office: "closed", At: made, Expires: made.AddDate(0, 0, 90)}}}}}, nil
		}),
		api.RestoreStatus.Handle(func(context.Context, apitypes.RestoreRequest) (apitypes.RestoreState, error) {
			return apitypes.RestoreState{Office: evil, Progress: apitypes.Progress{Error: evil, Skipped: []string{evil}}}, nil
		}),
		api.AwaitedRestores.Handle(func(context.Context) (apitypes.AwaitedRestores, error) {
			return apitypes.AwaitedRestores{Mailboxes: []apitypes.AwaitingMailbox{{User: evil, Office: evil, Home: evil}}}, nil
		}),
		api.RestoreReports.Handle(func(context.Context) (apitypes.RestoreReportList, error) {
			return apitypes.RestoreReportList{Reports: []apitypes.RestoreReport{{Office: evil, ReportedBy: evil, Unreachable: []string{evil},
				Missing:   []apitypes.MissingMailbox{{User: evil, PreviousOffices: []string{evil}}},
				Recovered: []apitypes.RecoveredMailbox{{User: evil, Office: evil}},
				Review:    []apitypes.Reference{{ReferenceKey: apitypes.ReferenceKey{Kind: apitypes.RefForwarding, Holder: evil}, Target: evil}},
			}, {Office: evil, ReportedBy: evil, IsRevert: true, BackupTime: time.Now(),
				Lists: []apitypes.ReviewedList{{Address: evil, Members: []string{evil}, Omitted: 2}},
			}}}, nil
		}),
		api.ChangeBackup.Handle(func(_ context.Context, r apitypes.BackupChange) (apitypes.Backup, error) {
			if old := f.backup.Load(); old != nil {
				b := *old
				b.On, b.To, b.Keep = true, r.To, *r.Keep
				if r.Bucket != nil && *r.Bucket == (apitypes.BucketAccess{Endpoint: r.Bucket.Endpoint, AccessKey: "access", SecretKey: "secret"}) {
					b.Bucket = &apitypes.BucketStatus{URL: r.To, Endpoint: r.Bucket.Endpoint, Office: "hq", IsKnown: true, Pending: []string{"hq"}}
				}
				f.backup.Store(&b)
				return b, nil
			}
			return apitypes.Backup{Key: "AGE-SECRET-KEY-1" + evil}, nil
		}),
		api.MailRoutes.Handle(f.routes.list), api.AddMailRoute.Handle(f.routes.save), api.ChangeMailRoute.Handle(f.routes.save),
		api.TestMailRoute.Handle(f.routes.test),
		api.Heartbeat.Handle(func(context.Context) (apitypes.Heartbeat, error) { return apitypes.Heartbeat{Host: evil}, nil }),
		api.Webhook.Handle(func(context.Context) (apitypes.Webhook, error) {
			return apitypes.Webhook{Host: "chat.example.net"}, nil
		}),
		api.Reputation.Handle(func(context.Context) (apitypes.Reputation, error) {
			return apitypes.Reputation{On: true, Lists: []string{"bl.example.net"}, Gateways: []apitypes.GatewayReputation{{Office: "hq",
				CheckedAt: time.Now(), Checks: []apitypes.BlocklistCheck{{Address: "192.0.2.1", List: "bl.example.net", State: apitypes.Listed}},
				Alerts: []alerts.Condition{alerts.Warningf(alerts.Blocklisted, "", "%s", evil)}}}}, nil
		}),
		api.Logo.Handle(func(context.Context) (apitypes.Logo, error) { return apitypes.Logo{}, nil }),
		api.Updates.Handle(func(context.Context) (apitypes.Updates, error) { return f.updates, nil }),
		api.Restarts.Handle(func(context.Context) (apitypes.Restarts, error) { return f.restarts, nil }),
		api.Machine.Handle(func(context.Context, string) (apitypes.Machine, error) { return f.machine, nil }),
		api.UploadUpdate.Handle(func(_ context.Context, chunk apitypes.UpdateChunk) (apitypes.UpdateFile, error) {
			if len(chunk.Data) == 0 {
				return apitypes.UpdateFile{}, apitypes.Errorf(apitypes.Usage, "update.wrong-file", "This is not a Posthouse update file.")
			}
			f.updates.File = &apitypes.UpdateFile{Version: string(chunk.Data), At: time.Now()}
			return *f.updates.File, nil
		}),
		api.StartUpdate.Handle(api.NoResult(func(_ context.Context, office string) error { f.updated = office; return nil })),
		api.UserDefaults.Handle(func(context.Context) ([]apitypes.UserDefaults, error) {
			return []apitypes.UserDefaults{{Office: evil, Groups: []string{evil}}}, nil
		}),
		api.FindUsers.Handle(func(_ context.Context, text string) ([]apitypes.NameMatch, error) {
			if text == "ev" {
				return []apitypes.NameMatch{{Name: "Eva Malá", Address: "eva@x", About: "Buyer, Plzeň"}}, nil
			}
			return []apitypes.NameMatch{{Name: evil, Address: evil}}, nil
		}),
		api.TheftReport.Handle(func(context.Context, string) (apitypes.TheftReport, error) {
			return apitypes.TheftReport{Office: evil, Since: time.Now(), Users: []string{evil}, Smarthost: evil, Directories: []string{evil}}, nil
		}),
		api.OfficeSenders.Handle(func(context.Context) ([]apitypes.OfficeSender, error) {
			return []apitypes.OfficeSender{{Office: "plzen", Sender: evil}}, nil
		}),
		api.CompanyQuarantine.Handle(f.CompanyQuarantine), api.ReleaseQuarantined.Handle(f.ReleaseQuarantined),
		api.MailRules.Handle(func(context.Context, string) (apitypes.MailRules, error) {
			if f.rules == nil {
				return apitypes.MailRules{}, apitypes.Errorf(apitypes.Unavailable, "office.away", "The office is away.")
			}
			return *f.rules, nil
		}),
		api.RuleSummary.Handle(func(context.Context, string) (apitypes.RuleSummary, error) { return f.ruleSummary, nil }),
		api.OffboardUser.Handle(func(_ context.Context, r apitypes.Offboarding) (apitypes.OffboardingResult, error) {
			f.leaving = r
			return apitypes.OffboardingResult{}, nil
		}),
		api.PutGroup.Handle(func(_ context.Context, r apitypes.GroupChange) (apitypes.Group, error) {
			f.group = r
			return r.Group, nil
		}),
		api.ChangeSettings.HandleWithConfirmation(noConfirmation, func(_ context.Context, r apitypes.SettingsChange) (apitypes.Settings, error) {
			f.settings = r
			return apitypes.Settings{}, nil
		}),
		api.ShowQuarantined.Handle(func(context.Context, apitypes.QueueSelector) ([]byte, error) {
			return []byte("From: x@y\r\nSubject: " + evil +
				"\r\nContent-Type: text/html; charset=iso-8859-2\r\n\r\n<img src=//tracker>P\xf8\xedli\xb9 lacin\xe9" + evil), nil
		}),
		api.DomainDNS.Handle(func(context.Context, apitypes.DNSRequest) ([]apitypes.DNSRecord, error) {
			if x := f.hiddenRecord.Load(); x != nil {
				return []apitypes.DNSRecord{*x}, nil
			}
			return []apitypes.DNSRecord{{Name: evil, Value: evil, Found: []string{evil}, Advice: evil}}, nil
		}),
		api.ConfirmDNS.Handle(func(_ context.Context, r apitypes.DNSConfirmation) ([]apitypes.DNSRecord, error) {
			f.hiddenRecord.Store(&apitypes.DNSRecord{Phase: r.Phase, State: apitypes.RecordOK, IsHidden: true})
			return nil, nil
		}),
		api.CompanyFilter.Handle(func(context.Context) (apitypes.CompanyFilter, error) { return f.filter, nil }),
		api.ChangeFilter.Handle(func(_ context.Context, c apitypes.FilterChange) (apitypes.Filter, error) {
			f.filterChange = c.Settings
			return apitypes.Filter{}, nil
		}),
		api.Checklist.Handle(func(context.Context) ([]apitypes.ChecklistStep, error) { return f.steps, nil }),
		api.ChangeChecklistStep.Handle(api.NoResult(func(_ context.Context, c apitypes.StepChange) error { f.aside = c; return nil })),
		api.PreviewUserList.Handle(func(_ context.Context, l apitypes.UserList) (apitypes.UserImportPlan, error) {
			return listimport.Plan(l, f.company())
		}),
		api.ImportUserList.Handle(func(_ context.Context, l apitypes.UserList) (apitypes.UserImport, error) {
			p, err := listimport.Plan(l, f.company())
			for _, x := range p.Users {
				if x.State == apitypes.ListedUserNew {
					f.made = append(f.made, x.Address)
				}
			}
			return apitypes.UserImport{ID: "7"}, err
		}),
		api.UserListImports.Handle(func(context.Context) ([]apitypes.UserImport, error) {
			return []apitypes.UserImport{{ID: "7", By: evil, StartedAt: time.Now(), Total: 2, Created: 1, Failed: []string{evil},
				Progress: apitypes.Progress{Running: true, Step: evil}}}, nil
		}),
		api.Invitations.HandleWithConfirmation(noConfirmation, func(context.Context, apitypes.InvitationRequest) ([]apitypes.Invitation, error) {
			return []apitypes.Invitation{{Address: "=cmd|' /C calc'!A0", Name: evil, Office: evil, Link: "https://mail.x/welcome/abcd", Server: evil,
				WebmailURL: evil, Until: time.Now()}, {Address: "b@x", HasPassword: true}}, nil
		}),
		api.ChangeMembers.Handle(func(_ context.Context, r apitypes.MembersChange) (apitypes.Group, error) {
			if slices.Contains(r.Remove, "outsider@x") {
				return apitypes.Group{}, apitypes.Errorf(apitypes.NotFound, "group.member", "Not a member.")
			}
			f.did = append(f.did, strings.Join(append([]string{strings.Join(append([]string{r.Group}, r.Add...), "+")}, r.Remove...), "-"))
			return apitypes.Group{}, nil
		}),
		api.DeleteUser.HandleWithConfirmation(func(_ context.Context, address string) (apitypes.Confirmation, error) {
			c := apitypes.Confirmation{Text: "Delete " + address, Lines: []string{"Group sales loses this member."}}
			if strings.HasPrefix(address, "sole") {
				c.HandoverFrom = address
			}
			return c, nil
		}, api.NoResult(func(_ context.Context, address string) error { f.did = append(f.did, "-"+address); return nil })),
		api.Directories.Handle(f.Directories), api.CreateDirectory.Handle(f.CreateDirectory), api.SyncDirectory.Handle(f.SyncDirectory))
}

func (f *fakeOps) company() *listimport.Company {
	return &listimport.Company{Domains: []string{"x"}, DefaultOffice: "hq", Offices: []listimport.Office{{Name: "hq"}, {Name: "plzen"}},
		CanEditGroups:   true,
		AddressConflict: func(string) string { return "" }}
}

func (f *fakeOps) CompanyQuarantine(context.Context) (apitypes.CompanyQuarantine, error) {
	return apitypes.CompanyQuarantine{Entries: []apitypes.QuarantinedMessage{{Office: "plzen", ID: "7", From: evil, Recipients: []string{evil},
		Subject: evil,
		Reason:  evil}}}, nil
}

func (f *fakeOps) ReleaseQuarantined(_ context.Context, a apitypes.QueueSelector) (int, error) {
	f.released = a
	return 1, nil
}

func (f *fakeOps) Directories(context.Context) ([]apitypes.Directory, error) {
	return []apitypes.Directory{{Name: evil, URL: evil, Problem: evil}}, nil
}

func (f *fakeOps) CreateDirectory(_ context.Context, r apitypes.DirectoryChange) (apitypes.DirectoryReport, error) {
	f.asked = append(f.asked, r)
	if *r.Password != "right" {
		return apitypes.DirectoryReport{}, apitypes.Errorf(apitypes.Usage, "directory.password", "The directory refuses %s.", evil)
	}
	all := []string{evil}
	return apitypes.DirectoryReport{Users: 203, Groups: 18, Changes: all, AddressesInUse: all, Disabled: all, Waiting: all}, nil
}

func (f *fakeOps) SyncDirectory(_ context.Context, r apitypes.DirectorySync) (apitypes.DirectoryReport, error) {
	return apitypes.DirectoryReport{Name: r.Name, Removed: []string{evil}, Stopped: !r.Remove}, nil
}

func (f *fakeOps) watch(ctx context.Context, changed func(apitypes.Status) bool) error {
	for changed(apitypes.Status{}) {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

func newServer(t *testing.T) (*Server, *fakeOps) {
	t.Helper()
	ops := &fakeOps{}
	node := &fakeNode{ops: ops, zone: time.Local, isInternal: apitypes.IsLocalAddr, allowedAddr: otherOffice,
		signedInUser: func(*http.Request) (portal.User, string) { return portal.User{}, "" }}
	s, err := New(Deps{API: ops.served(), WatchStatus: ops.watch, Company: node, Offices: node, Logins: node, Networks: node, Logo: node,
		CheckPorts: func() error { return nil },
		Gate:       &fakeGate{}, Lifecycle: new(lifecycle.State), PublicRoutes: map[string]http.Handler{"GET " + layout.Prefix: layout.Static()},
		Metrics: prometheus.NewRegistry(), Log: slog.New(slog.NewTextHandler(io.Discard, nil))})
	if err != nil {
		t.Fatal(err)
	}
	s.d.Lifecycle.SetStage("the store is not open yet")
	return s, ops
}

// browser does one request as a browser on the node's own network would.
func browser(h http.Handler, method, path, form, cookie string, headers ...string) *http.Response {
	r := httptest.NewRequest(method, "https://hq.company.test"+path, strings.NewReader(form))
	r.RemoteAddr = "10.1.2.3:4444"
	if form != "" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if cookie != "" {
		r.AddCookie(&http.Cookie{Name: cookieName, Value: cookie})
	}
	for i := 0; i+1 < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result()
}

func login(t *testing.T, h http.Handler) string {
	t.Helper()
	resp := browser(h, "POST", "/login", url.Values{"name": {"admin@company.test"}, "password": {"right"}}.Encode(), "")
	if resp.StatusCode != http.StatusSeeOther || len(resp.Cookies()) != 1 {
		t.Fatal(resp.Status)
	}
	c := resp.Cookies()[0]
	if !c.HttpOnly || !c.Secure || c.SameSite != http.SameSiteStrictMode {
		t.Errorf("cookie %+v", c)
	}
	return c.Value
}

func noConfirmation[Q any](context.Context, Q) (apitypes.Confirmation, error) {
	return apitypes.Confirmation{}, nil
}
