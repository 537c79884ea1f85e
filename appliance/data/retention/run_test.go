package retention

import (
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// inTwoDays starts with a message that has been in Trash for two days of a three-day period.
func inTwoDays(t *testing.T, f func(*office)) {
	inOffice(t, func(o *office) {
		o.add("Trash")
		o.set(wholeCompany, "3d", "")
		o.wait(2 * day)
		f(o)
	})
}

func TestNothingHappensWithoutARule(t *testing.T) {
	inOffice(t, func(o *office) {
		o.add("Trash")
		o.wait(40 * day)
		o.expect("Trash", 1)
		o.must(o.Rows.Scan("r", func(key string, _ []byte) bool { t.Errorf("there is a row %s", key); return true }))
	})
}

func TestAgeCountsFromEnteringTheFolder(t *testing.T) {
	inOffice(t, func(o *office) {
		o.add("Trash")
		o.add("Junk")
		later := o.add("INBOX")
		o.add("INBOX")
		o.wait(10 * day)
		o.set(wholeCompany, "3d", "10d")
		o.wait(2 * day)
		_, err := o.mail.Move(o.t.Context(), []access.ID{later}, "Trash")
		o.must(err)
		o.wait(day)
		o.expect("Trash", 2)
		o.wait(day)
		o.expect("Trash", 1)
		if r := o.lastRun(); r.Messages != 1 || r.Bytes != int64(len(message)) || r.Mailboxes != 1 || r.SkippedMailboxes != 0 {
			t.Errorf("the last run is %+v", r)
		}
		o.expectEmptiedAfter("Trash", 1)
		o.expectEmptiedAfter("Junk", 4)
		o.expect("INBOX", 1)
	})
}

func TestRestoredMessageGetsAFullPeriod(t *testing.T) {
	inTwoDays(t, func(o *office) {
		o.expectEmptiedAfter("Trash", 1)
		o.wait(13 * day)
		deleted, err := o.mail.Box.Deleted()
		o.must(err)
		folder, err := o.mail.Box.Folder("Trash")
		o.must(err)
		_, err = folder.Restore(o.t.Context(), deleted)
		o.must(err)
		o.expectEmptiedAfter("Trash", 3)
	})
}

func TestAgesStartAgain(t *testing.T) {
	disable := func(o *office, isDisabled bool) { o.apply(&domain.UpdateUser{User: annaID, Disabled: &isDisabled}) }
	for name, event := range map[string]func(*office){
		"off and on": func(o *office) { o.set(wholeCompany, "keep", ""); o.set(wholeCompany, "3d", "") },
		"off and on while the office is off": func(o *office) {
			o.switchOff(func() { o.set(wholeCompany, "inherit", ""); o.set(wholeCompany, "3d", "") })
		},
		"a user's exception while the office is off": func(o *office) {
			o.switchOff(func() { o.set(onlyAnna, "keep", ""); o.set(onlyAnna, "inherit", "") })
		},
		"a domain's exception while the office is off": func(o *office) {
			o.switchOff(func() { o.set(mainDomain, "keep", ""); o.set(mainDomain, "inherit", "") })
		},
		"disabled": func(o *office) { disable(o, true); o.wait(20 * day); disable(o, false) },
		"nightly import": func(o *office) {
			o.isImporting.Store(true)
			o.service.changed.Notify()
			o.wait(20 * day)
			o.isImporting.Store(false)
		},
		"takeover":        func(o *office) { o.must(o.service.Part().OnTakeover(o.t.Context(), annaMailbox, nil)) },
		"new UIDVALIDITY": func(o *office) { o.must(o.Mail.Renew(o.t.Context())) },
		"unreadable ledger": func(o *office) {
			o.must(o.Rows.Update(o.t.Context(), "test", func(tx *rows.Tx) error {
				tx.Put(ledgerKey(annaMailbox), []byte(`{"version":2}`))
				return nil
			}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inTwoDays(t, func(o *office) {
				event(o)
				o.expectEmptiedAfter("Trash", 3)
			})
		})
	}
}

// Nobody confirms the deletions that a rule causes when it reaches a user through a new address.
func TestAgesStartAgainInAnotherDomain(t *testing.T) {
	for name, during := range map[string]func(*office, func()){
		"while the office runs":   func(_ *office, f func()) { f() },
		"while the office is off": (*office).switchOff,
	} {
		t.Run(name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				o.apply(&domain.PutDomain{Domain: domain.Domain{ID: mesh.ID{3}, Name: "shop.test"}})
				o.add("Trash")
				o.set(wholeCompany, "3d", "")
				o.set(mainDomain, "365d", "")
				o.wait(10 * day)
				during(o, func() { o.apply(&domain.UpdateUser{User: annaID, Address: new("anna@shop.test")}) })
				o.expectEmptiedAfter("Trash", 3)
			})
		})
	}
}

func TestAgesContinue(t *testing.T) {
	for name, event := range map[string]func(*office){
		"restart":           func(o *office) { o.switchOff(func() {}) },
		"a longer period":   func(o *office) { o.set(wholeCompany, "9d", ""); o.set(wholeCompany, "3d", "") },
		"a rule for a user": func(o *office) { o.set(onlyAnna, "3d", "5d") },
		"rename":            func(o *office) { o.apply(&domain.UpdateUser{User: annaID, Address: new("eva@company.test")}) },
		"conversion to a shared mailbox": func(o *office) {
			o.apply(&domain.UpdateUser{User: annaID, Disabled: new(true), Attributes: sharing.Mailbox{Members: []mesh.ID{{9}}}.Attributes()})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inTwoDays(t, func(o *office) {
				event(o)
				o.expectEmptiedAfter("Trash", 1)
			})
		})
	}
}

func TestOnlyTrashItsSubfoldersAndJunkAreEmptied(t *testing.T) {
	inOffice(t, func(o *office) {
		o.set(wholeCompany, "3d", "3d")
		for _, name := range []string{"Projects/Bridge", "Junk/Evidence", "Trashy", "Snoozed", "Archive", "Archive/2020"} {
			o.add(name)
		}
		o.must(o.mail.RenameFolder(o.t.Context(), "Archive", "Trash/Archive"))
		o.wait(10 * day)
		o.must(o.mail.RenameFolder(o.t.Context(), "Projects", "Trash/Projects"))
		o.wait(3 * day)
		o.must(o.mail.RenameFolder(o.t.Context(), "Trash/Projects", "Projects"))
		o.wait(time.Second)
		o.must(o.mail.RenameFolder(o.t.Context(), "Projects", "Trash/Projects"))
		o.expectEmptiedAfter("Trash/Projects/Bridge", 3)
		for _, name := range []string{"Junk/Evidence", "Trashy", "Snoozed", "Trash/Archive", "Trash/Archive/2020"} {
			o.expect(name, 1)
		}
	})
}

func TestSubfoldersFollowTheSpecialUse(t *testing.T) {
	inOffice(t, func(o *office) {
		o.add("Trash/Old")
		o.set(wholeCompany, "3d", "")
		o.wait(2 * day)
		o.must(o.mail.DeleteFolder(o.t.Context(), "Trash"))
		o.wait(10 * day)
		o.must(o.mail.CreateFolder(o.t.Context(), "Trash"))
		o.expectEmptiedAfter("Trash/Old", 3)
	})
}

func TestWallClockAgesNothing(t *testing.T) {
	const years = 5 * 365 * day
	for name, event := range map[string]func(*office){
		"ahead":                 func(o *office) { o.ClockOffset.Store(int64(years)) },
		"back":                  func(o *office) { o.ClockOffset.Store(int64(-years)) },
		"ahead after a restart": func(o *office) { o.switchOff(func() { o.ClockOffset.Store(int64(years)) }) },
		"back after a restart":  func(o *office) { o.switchOff(func() { o.ClockOffset.Store(int64(-years)) }) },
		"off for a year":        func(o *office) { o.switchOff(func() { time.Sleep(365 * day) }) },
		"flapping": func(o *office) {
			for i := range 40 {
				o.switchOff(func() { o.ClockOffset.Store(int64(years) * int64(i%2)) })
				o.wait(startupDelay)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				o.add("Trash")
				o.add("Junk")
				o.set(wholeCompany, "20d", "2d")
				o.wait(day)
				event(o)
				o.wait(6 * day)
				o.expect("Junk", 1)
				o.expectProblem(apitypes.RetentionClockJump)
				o.wait(12 * day)
				o.expect("Junk", 0)
				o.expect("Trash", 1)
				o.wait(4 * day)
				o.expect("Trash", 0)
			})
		})
	}
}

func TestOutageCountsAsOneDay(t *testing.T) {
	inOffice(t, func(o *office) {
		o.add("Trash")
		o.set(wholeCompany, "3d", "")
		o.switchOff(func() { time.Sleep(6 * day) })
		o.expectEmptiedAfter("Trash", 2)
	})
}

func TestOfficeThatIsOffAtNightMakesUpItsRuns(t *testing.T) {
	inOffice(t, func(o *office) {
		o.add("Trash")
		o.set(wholeCompany, "3d", "")
		for range 4 {
			o.expect("Trash", 1)
			o.wait(8 * time.Hour)
			o.switchOff(func() { time.Sleep(16 * time.Hour) })
		}
		o.wait(startupDelay)
		o.expect("Trash", 0)
	})
}

func TestDeletionWaits(t *testing.T) {
	for _, c := range []struct {
		problem apitypes.RetentionProblem
		set     func(o *office, isOn bool)
	}{
		{apitypes.RetentionNoMaster, func(o *office, isOn bool) { o.isCutOff.Store(isOn) }},
		{apitypes.RetentionDiskFull, func(o *office, isOn bool) { o.isDiskFull.Store(isOn) }},
		{apitypes.RetentionMoving, func(o *office, isOn bool) {
			if o.Rows.Release(part.SettingsRows(annaMailbox)); isOn {
				o.must(o.Rows.Hold(o.t.Context(), part.SettingsRows(annaMailbox)))
			}
		}},
		{apitypes.RetentionMoving, func(o *office, isOn bool) {
			if o.Mail.Release(annaMailbox); isOn {
				o.must(o.Mail.Hold(annaMailbox))
			}
		}},
	} {
		t.Run(string(c.problem), func(t *testing.T) {
			inTwoDays(t, func(o *office) {
				c.set(o, true)
				o.wait(10 * day)
				o.expectProblem(c.problem)
				c.set(o, false)
				o.expectEmptiedAfter("Trash", 0)
			})
		})
	}
}

func TestLargeFolderIsInterruptedBetweenBatches(t *testing.T) {
	for name, c := range map[string]struct {
		interrupt func(*office)
		remaining int // after a restart and another night
	}{
		"the rule is turned off": {func(o *office) {
			o.Apply(&domain.SetSettings{Values: map[string]string{ruleKey.Name: ""}})
		}, 2048 - batchSize},
		"the folder is rescued": {func(o *office) { o.mail.RenameFolder(o.t.Context(), "Trash/Old", "Old") }, 2048 - batchSize},
		"the power fails":       {func(o *office) { o.Disk.Crash(o.t) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				ids := []access.ID{o.add("Trash/Old")}
				for len(ids) < 2048 {
					copies, err := o.mail.Copy(o.t.Context(), ids, "Trash/Old")
					o.must(err)
					ids = append(ids, copies...)
				}
				o.set(wholeCompany, "1d", "")
				o.wait(day)
				checks := 0
				o.onCheck.Store(new(func() {
					if checks++; checks == 3 {
						c.interrupt(o)
					}
				}))
				o.wait(day)
				if name == "the power fails" {
					o.Stop()
					o.start()
				} else {
					o.switchOff(func() {})
				}
				usage := func() int { n, _ := o.mail.Box.Usage(); return int(n) }
				if got := usage(); got != 2048-batchSize {
					t.Errorf("%d messages remain after the interruption", got)
				}
				if o.wait(day); usage() != c.remaining {
					t.Errorf("%d messages remain after the next run, want %d", usage(), c.remaining)
				}
			})
		})
	}
}

func TestLedgerIsBoundedAndNeverEarly(t *testing.T) {
	for _, folders := range []int{1, 200} {
		var l ledger
		covered := make([]coveredFolder, folders)
		const days = 500
		for today := range days {
			for i := range covered { // each day's message has the UID today+1
				covered[i].Folder = access.Folder{UIDValidity: uint32(i + 1), UIDNext: mailstore.UID(today + 2), Messages: today + 1}
			}
			l.Clock = int64(today) * daySeconds
			l.record(covered)
		}
		folder := l.Folders[0]
		if n := len(folder.Marks); n > maxFolderMarks || n*folders > maxMailboxMarks {
			t.Errorf("%d folders have %d marks each", folders, n)
		}
		for period := 1; period < days; period++ {
			exact, got := days-period+1, int(folder.expiredBelow(l.Clock, period))
			if got > exact || got < exact-3*days/len(folder.Marks) {
				t.Fatalf("%d folders, %d days: UIDs below %d expire, want about %d", folders, period, got, exact)
			}
		}
	}
}

func TestUIDsThatGoBackStartAgain(t *testing.T) {
	l := ledger{Clock: 9 * daySeconds, Folders: []trackedFolder{{UIDValidity: 1, Marks: []mark{{0, 50}}}}}
	l.record([]coveredFolder{{Folder: access.Folder{UIDValidity: 1, UIDNext: 20, Messages: 1}}})
	if uid := l.Folders[0].expiredBelow(l.Clock, 1); uid != 0 {
		t.Errorf("UIDs below %d expire", uid)
	}
}
