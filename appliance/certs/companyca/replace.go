package companyca

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"posthouse/appliance/certs/ca"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/security/theft"
	"posthouse/mesh/domain"
)

// Replace creates a new CA and switches to it at once. It does not need the key of the current CA. Call it at a master
// candidate, and after the report of a theft, because the report counts every earlier CA as known to the thief.
func Replace(ctx context.Context, h part.Host) error {
	_, err := h.Company.Update(ctx, func() (domain.Body, error) {
		authority, err := newSuccessor(h)
		if err != nil {
			return nil, err
		}
		return switchCommand(h, authority)
	})
	return err
}

// KeyVersion returns the index of the command that stored the key of the current CA, or 0 for the company's first CA.
func KeyVersion(state *domain.Machine) uint64 { return replacementSecret.Version(state) }

// newSuccessor creates a CA with the constraints of the first one, which no thief can have changed.
func newSuccessor(h part.Host) (*ca.Authority, error) {
	state := h.Company.State()
	if !state.CanOpenAll() {
		return nil, apitypes.Errorf(apitypes.Unavailable, "ca.sealed", "This office cannot read the company's secrets yet.").
			WithNext("Try again in a minute, or at another master candidate.")
	}
	return ca.NewSuccessor(state.Authority(), h.Now(), h.Env.Random)
}

// switchCommand returns the command that makes authority the company's CA, and discards any CA that waits for the switch.
func switchCommand(h part.Host, authority *ca.Authority) (*domain.SetSettings, error) {
	command := nextKey.Removal()
	nextSecret.Remove(command)

	current := record{Certificate: string(authority.Certificate()), ReplacedAt: h.Now()}
	if err := replacementKey.Put(command.Values, current); err != nil {
		return nil, err
	}

	secret, err := authority.Marshal()
	if err != nil {
		return nil, err
	}
	return command, replacementSecret.SealInto(command, h.Company.State(), secret)
}

// nextPEM returns the certificate of the CA that waits for the switch, or nil if there is none or a thief has its key.
func nextPEM(state *domain.Machine) []byte {
	if nextSecret.Version(state) <= theft.LastOfCandidate(state) {
		return nil
	}
	return []byte(nextKey.Get(state).Certificate)
}

// openNext returns the CA that waits for the switch.
func (s *Service) openNext() (*ca.Authority, error) {
	if !nextSecret.IsStored(s.state) {
		return nil, apitypes.Errorf(apitypes.Conflict, "ca.none", "There is no new company CA to switch to.").
			WithNext("Create one first: posthouse certificate new-ca")
	}
	if nextPEM(s.state) == nil {
		return nil, apitypes.Errorf(apitypes.Conflict, "ca.exposed", "The new CA was created before the theft report, so the thief has its key.").
			WithNext("Remove it from all devices, and create another: posthouse certificate new-ca")
	}

	authority, err := parseSecret(nextSecret.Open(s.state))
	if err != nil {
		return nil, apitypes.Errorf(apitypes.Unavailable, "ca.sealed", "This office cannot read the key of the new CA.").
			WithNext("Try another master candidate, or create another CA: posthouse certificate new-ca")
	}
	return authority.WithCertificate(nextPEM(s.state))
}

// create implements api.CreateCA. It keeps a CA that is waiting, because devices may already have it.
func (s *Service) create(ctx context.Context, _ api.None) (apitypes.NewCA, error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return apitypes.NewCA{}, err
	}

	var authority *ca.Authority
	_, err := s.h.Company.Update(ctx, func() (_ domain.Body, err error) {
		if authority, err = s.openNext(); err == nil {
			return nil, nil
		}
		if authority, err = newSuccessor(s.h); err != nil {
			return nil, err
		}

		command := &domain.SetSettings{Values: map[string]string{}}
		if err := nextKey.Put(command.Values, record{Certificate: string(authority.Certificate())}); err != nil {
			return nil, err
		}
		secret, err := authority.Marshal()
		if err != nil {
			return nil, err
		}
		return command, nextSecret.SealInto(command, s.state, secret)
	})
	if err != nil {
		return apitypes.NewCA{}, err
	}
	return *describe(authority.Certificate()), nil
}

// planSwitch returns the CA that r switches to.
func (s *Service) planSwitch(r apitypes.CASwitch) (*ca.Authority, error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return nil, err
	}
	authority, err := s.openNext()
	if err != nil {
		return nil, err
	}

	actual := describe(authority.Certificate()).Fingerprint
	if r.Fingerprint != "" && !strings.EqualFold(r.Fingerprint, actual) {
		return nil, apitypes.Errorf(apitypes.Conflict, "ca.other", "The new CA has another fingerprint: %s.", actual).
			WithNext("Install that certificate on the devices first: posthouse certificate new-ca")
	}
	return authority, nil
}

func (s *Service) confirmSwitch(_ context.Context, r apitypes.CASwitch) (apitypes.Confirmation, error) {
	authority, err := s.planSwitch(r)
	if err != nil {
		return apitypes.Confirmation{}, err
	}

	question := apitypes.Confirmf("Devices that trust only the current company CA will show a warning or refuse to connect.").
		WithLine("They need the certificate “%s”. The switch cannot be undone.", describe(authority.Certificate()).Name).
		WithLine("Certificates from a public or commercial CA stay in use.").
		WithLine("The fingerprint on the backup key sheet changes. Afterward, copy the new one from the status of the backups.")
	for _, office := range s.state.Members() {
		if !s.h.Offices.IsReachable(office.ID) {
			question = question.WithLine("%s is unreachable, and keeps its current certificates until it is back.", office.Name)
		}
	}
	return question.WithAction("Switch to the new CA").
		WithSuccess("The company CA was replaced. Remove the former one from all devices."), nil
}

// switchToNext implements api.SwitchCA.
func (s *Service) switchToNext(ctx context.Context, r apitypes.CASwitch) error {
	_, err := s.h.Company.Update(ctx, func() (domain.Body, error) {
		authority, err := s.planSwitch(r)
		if err != nil {
			return nil, err
		}
		return switchCommand(s.h, authority)
	})
	return err
}

// ServeNext serves the certificate of the CA that waits for the switch, at apitypes.NewCAPath.
func (s *Service) ServeNext(w http.ResponseWriter, _ *http.Request) {
	text := nextPEM(s.state)
	if text == nil {
		http.Error(w, "There is no new company CA to install.", http.StatusNotFound)
		return
	}

	w.Header().Set("Content-Type", "application/x-x509-ca-cert")
	w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", s.h.Company.Name()+"-new-authority.crt"))
	w.Header().Set("Cache-Control", "no-store")
	w.Write(text)
}
