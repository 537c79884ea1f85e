package simtest

import "net/url"

// nameAssistants lets Dana send on behalf of Eva, and Eva on behalf of Ota.
func (l *lifecycle) nameAssistants() {
	sendingOnly := url.Values{"calendar": {""}, "send": {"on"}}
	l.submitForm(l.eva, l.w.assistantForm(l.address(l.dana)), sendingOnly)
	l.submitForm(l.ota, l.w.assistantForm(l.address(l.eva)), sendingOnly)
}

// maySendOnBehalf reports whether a user who can sign in may send on behalf of an account.
func (l *lifecycle) maySendOnBehalf(user, manager *account) bool {
	if manager == l.eva {
		return user == l.dana && l.eva.canSignIn()
	}
	return manager == l.ota && user == l.eva
}
