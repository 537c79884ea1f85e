package appliance

import (
	"encoding/json"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/mailflow/companyrules"
	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
)

// office returns an office with praha's domain state and rows.
func (r *released) office(t *testing.T) *parttest.Office {
	t.Helper()
	o := parttest.NewOffice(t)
	o.State = r.state(t)
	o.ID = r.node.Get().Node
	o.Rows = r.Rows
	return o
}

// mobileUser returns the user who has the phones and receives the collected mail.
func (r *released) mobileUser(t *testing.T, state *domain.Machine) *domain.User {
	t.Helper()
	for _, u := range state.Users() {
		if u.Address == "mobile@company.test" {
			return u
		}
	}
	t.Fatal("the user mobile is missing")
	return nil
}

func (r *released) finalization(t *testing.T) {
	if got := r.state(t).Limits(); got != domain.FinalLimits() {
		t.Errorf("the limits are %+v, want those of a finalized company", got)
	}
}

func (r *released) companyRules(t *testing.T) {
	o := r.office(t)
	node := api.NewInProcessClient(api.Handler(companyrules.New(o.Host(), companyrules.Deps{}).Part().Ops, nil))
	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	all, err := api.CompanyRules.Call(ctx, node)
	if err != nil || len(all) != 1 {
		t.Fatalf("%+v, %v", all, err)
	}

	rule := all[0]
	if rule.Name != "Macros" || rule.Direction != apitypes.RuleIncoming || rule.Action != "quarantine" || len(rule.Conditions) != 2 {
		t.Errorf("%+v", rule)
	}
}

// collectedMail checks the account and the receipts of its two messages, which were delivered.
func (r *released) collectedMail(t *testing.T) {
	state := r.state(t)
	kinds := map[string]bool{}
	for kind, key := range setting.Stored(state) {
		d, _, _ := Declared.Find(kind, key)
		kinds[d.Name] = true
	}
	if !kinds["collect.mailboxes."] || !kinds["collect.password."] {
		t.Errorf("the account or its password is missing from %v", kinds)
	}

	delivered := 0
	prefix := part.SettingsRows(r.mobileUser(t, state).Mailbox) + "collected/"
	err := r.Rows.Scan(prefix, func(_ string, receipt []byte) bool {
		if len(receipt) > 0 && receipt[0] == 'd' {
			delivered++
		}
		return true
	})
	if err != nil || delivered != 2 {
		t.Errorf("%d receipts of delivered messages, %v", delivered, err)
	}
}

// phones reads a phone that has synchronized its inbox, and the order that blocks another.
func (r *released) phones(t *testing.T) {
	o := r.office(t)
	if !devices.IsOn.Get(o.State) {
		t.Error("ActiveSync is off")
	}

	u := r.mobileUser(t, o.State)
	phone, err := devices.New(o.Host(), devices.Deps{}).Get(u.Mailbox, "Kept")
	if err != nil || phone.Login != u.Address || phone.LastSync.IsZero() {
		t.Errorf("%+v, %v", phone, err)
	}

	hasSyncState := false
	err = r.Rows.Scan(devices.SyncRows(u.Mailbox, "Kept"), func(string, []byte) bool {
		hasSyncState = true
		return false
	})
	if err != nil || !hasSyncState {
		t.Errorf("the phone has no synchronization state: %v", err)
	}

	var order devices.Order
	err = r.publisher(t).Scan(o.ID, devices.OrderKind+"/Lost/", func(_ string, piece publish.Piece) error {
		return json.Unmarshal(piece.Data, &order)
	})
	if err != nil || order.User != u.ID || order.Action != apitypes.BlockPhone {
		t.Errorf("%+v, %v", order, err)
	}
}
