package queueadmin

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// olderOffice knows only the operation for one message. Its connection breaks at the message "cut".
type olderOffice struct{ requested []string }

func (o *olderOffice) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	var selector apitypes.QueueSelector
	if r.Method+" "+r.URL.Path != api.DeleteQuarantined.Pattern() {
		http.NotFound(w, r)
		return w.Result(), nil
	}
	if err := json.NewDecoder(r.Body).Decode(&selector); err != nil {
		return nil, err
	}
	o.requested = append(o.requested, selector.ID)
	w.Header().Set("Content-Type", "application/json")
	switch selector.ID {
	case "cut":
		return nil, errors.New("connection reset")
	case "gone":
		w.WriteHeader(http.StatusNotFound)
		json.NewEncoder(w).Encode(errGone)
	default:
		w.WriteString("1")
	}
	return w.Result(), nil
}

func TestBulkActionAtAnOlderOffice(t *testing.T) {
	office := &olderOffice{}
	action := bulkAction{op: api.DeleteSelection, singleOp: api.DeleteQuarantined}
	failed := action.request(t.Context(), api.NewClient("at plzen", office), "plzen", []string{"1", "gone", "2", "cut", "3"})
	if got := slices.Sorted(maps.Keys(failed)); !slices.Equal(got, []string{"3", "cut", "gone"}) || failed["gone"] != errGone.Text {
		t.Errorf("failures: %q", failed)
	}
	if got := strings.Join(office.requested, " "); got != "1 gone 2 cut" {
		t.Errorf("requested: %s", got)
	}
}

func TestQuarantineSearch(t *testing.T) {
	m := apitypes.QuarantinedMessage{Office: "hq", From: "bounce@mailer.example", Author: "zora@example.net",
		Recipients: []string{"anna@company.test"}, Subject: "Příloha k faktuře", Reason: "archive: encrypted"}
	for search, want := range map[apitypes.QuarantineSearch]bool{
		{}: true, {Text: "FAKTURE encrypted anna"}: true, {Text: "faktuře lottery"}: false, {From: "Zora@"}: true, {From: "mailer"}: true,
		{From: "anna"}: false, {To: "anna", Office: "hq"}: true, {To: "zora"}: false, {Office: "plzen"}: false,
		{To: "anna@company.test", From: "zora@example.net", Text: "Anna@company.test"}: true, {To: "@company.test"}: true,
		{To: "na@company.test"}: false, {From: "ora@example.net"}: false, {Text: "na@company.test"}: false,
	} {
		if got := matches(search, m); got != want {
			t.Errorf("%+v: got %v", search, got)
		}
	}
}
