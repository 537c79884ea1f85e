package filtering

import (
	"context"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh/domain"
)

// interruptedCompany calls hangUp between the commit of a change and its confirmation.
type interruptedCompany struct {
	part.Company
	hangUp func()
}

func (c interruptedCompany) Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
	result, err := c.Company.Update(ctx, build)
	if c.hangUp(); err == nil {
		err = ctx.Err()
	}
	return result, err
}

func TestSenderChangeIsAuditedIfTheCallerHangsUp(t *testing.T) {
	o := parttest.NewOffice(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	h := o.Host()
	h.Company = interruptedCompany{h.Company, cancel}
	if _, err := New(h, Deps{}).changeSenders(ctx, apitypes.SenderChange{Block: []string{"spam.example"}}); err != nil {
		t.Fatal(err)
	}
	if audit := strings.Join(o.Audit(), "\n"); !strings.Contains(audit, "spam.example") {
		t.Errorf("the audit log does not name the entry: %q", audit)
	}
}
