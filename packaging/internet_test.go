package packaging

import "testing"

// openInternetPage is a script that signs in as anna, and prints "Connect to the Internet" once its checks have ended.
const openInternetPage = `console() { curl -sSk --noproxy '*' -b /run/cookies -c /run/cookies "$@"; }
console -f -o /dev/null -d name=anna -d password=correct+horse https://127.0.0.1/login
while console -f -o /run/page https://127.0.0.1/internet && grep -q 'The checks are running' /run/page; do sleep 2; done
cat /run/page`

// checkInternetPage verifies that the node's sandbox has hindered none of the page's checks.
func checkInternetPage(t *testing.T, page string, want ...string) {
	t.Helper()
	wantText(t, page, "Last checked:", "respond on this machine", "the clock showed")
	wantText(t, page, want...)
	wantNoText(t, page, "not permitted", "permission denied", "not supported")
}
