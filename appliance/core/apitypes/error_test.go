package apitypes

import (
	"encoding/json"
	"testing"

	"posthouse/appliance/core/alerts"
)

func TestOnlyCurrentMessagesAreSent(t *testing.T) {
	const message = `{"format":"No %s.","args":[{"text":"x"}]}`
	changedError := Errorf(Usage, "c", "No %s.", "x").WithNext("No %s.", "x")
	changedError.Text = "Other."
	changedAlert := alerts.Warningf("n", "", "No %s.", "x").WithNext("No %s.", "x")
	changedAlert.NextStep = ""
	changedConfirmation := Confirmf("No %s.", "x").WithAction("No %s.", "x").WithLine("No %s.", "y").WithLine("No %s.", "x")
	changedConfirmation.Text, changedConfirmation.Lines = "Other.", changedConfirmation.Lines[1:]
	for want, value := range map[string]any{
		`{"code":"c","text":"No x.","message":` + message + `}`:                      Errorf(Usage, "c", "No %s.", "x"),
		`{"code":"c","text":"No.","next":"Wait."}`:                                   Errorf(Usage, "c", "No.").WithNext("%s", "Wait."),
		`{"code":"c","text":"Other.","next":"No x.","next_message":` + message + `}`: changedError,

		`{"name":"n","severity":"","text":"No x.","message":` + message + `}`:                                             changedAlert,
		`{"text":"Other.","lines":["No x."],"do":"No x.","line_messages":[` + message + `],"do_message":` + message + `}`: changedConfirmation,
	} {
		if got, err := json.Marshal(value); err != nil || string(got) != want {
			t.Errorf("got %s, %v\nwant %s", got, err, want)
		}
	}
	if got := changedError.TextPhrase().String(); got != "Other." {
		t.Errorf("the changed text is displayed as %q", got)
	}
}
