package ui

import (
	"net/http"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
)

// retentionOf returns the restore points that a backup form asks for, or nil if it has no such fields.
func retentionOf(r *http.Request) (*apitypes.BackupRetention, error) {
	counts := []string{r.PostFormValue("daily"), r.PostFormValue("weekly"), r.PostFormValue("monthly")}
	if !r.PostForm.Has("daily") {
		return nil, nil
	}
	keep, err := apitypes.ParseRetention(strings.Join(counts, ","))
	return &keep, err
}

// bucketAccessOf returns the endpoint and credentials in a backup form, or nil if it has no such fields.
func bucketAccessOf(r *http.Request) *apitypes.BucketAccess {
	field := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	if field("endpoint") == "" {
		return nil
	}
	return &apitypes.BucketAccess{Endpoint: field("endpoint"), Region: field("region"), AccessKey: field("access_key"),
		SecretKey: field("secret_key")}
}

// pointTime formats the time of a restore point, which may be years old.
func (x speaker) pointTime(t time.Time) string { return t.In(x.zone()).Format("2006-01-02 15:04") }
