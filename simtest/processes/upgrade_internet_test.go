package processes

import (
	"fmt"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// checkInternetBesideRelease verifies that praha, the only updated office, does not ask a working company to set up Internet mail.
func (w *workload) checkInternetBesideRelease() {
	w.eventually("praha takes Internet mail as working", func() error {
		internet, err := api.Internet.Call(w.t.Context(), w.API("praha"), apitypes.InternetRequest{})
		if err == nil && internet.State != apitypes.InternetWorks {
			return fmt.Errorf("the state is %q", internet.State)
		}
		return err
	})

	_, err := api.Internet.Call(w.t.Context(), w.API("praha"), apitypes.InternetRequest{Office: "hq"})
	if !strings.Contains(fmt.Sprint(err), "cannot test Internet mail") {
		w.t.Errorf("the page for a released office: %v", err)
	}
}
