package ui

import (
	"os"
	"path/filepath"
	"testing"
)

func TestPartSendingOnBehalfIsSwitched(t *testing.T) {
	s, ops := newServer(t)
	b, node := signedInBrowser(t, s)
	b.Open(node.URL + mailSettingsPath)
	b.Click("#limits summary")
	b.Fill("[name=max_message]", "50") // the fake reports 0, which the form refuses
	b.Click("[name=send_on_behalf]")
	b.Type("On\n")
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Screenshot(filepath.Join(dir, "send-on-behalf.png"))
	}

	b.Click("#limits button.main")
	b.WaitVisible(".said")
	if isOn := ops.settings.SendOnBehalf; isOn == nil || !*isOn {
		t.Errorf("the change is %+v", ops.settings)
	}
}
