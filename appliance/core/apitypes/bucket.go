package apitypes

import "strings"

// IsBucketURL reports whether a backup location names an S3 bucket, as in s3://bucket/prefix.
func IsBucketURL(location string) bool { return strings.HasPrefix(location, "s3://") }

// BucketAccess specifies how to reach an S3 bucket.
type BucketAccess struct {
	// Endpoint is the URL of the S3 service, such as https://s3.example.com.
	Endpoint string `json:"endpoint"`
	// Region is the bucket's region. If it is omitted, the service is asked for it.
	Region string `json:"region,omitempty"`
	// AccessKey is the ID of the credentials. It is never returned.
	AccessKey string `json:"access_key"`
	// SecretKey is the secret part of the credentials. It is never returned.
	SecretKey string `json:"secret_key"`
}

// BucketStatus describes the S3 bucket to which backups are copied.
type BucketStatus struct {
	// URL names the bucket and the prefix, as in s3://bucket/prefix.
	URL string `json:"url"`
	// Endpoint is the URL of the S3 service.
	Endpoint string `json:"endpoint"`
	// Region is the bucket's region, if one was specified.
	Region string `json:"region,omitempty"`
	// Office is the name of the master candidate that receives the backups and copies them to the bucket.
	Office string `json:"office"`
	// IsKnown is true if that office responded. Otherwise, the remaining fields are omitted.
	IsKnown bool `json:"known,omitempty"`
	// Pending lists the offices whose latest backup is not in the bucket yet.
	Pending []string `json:"pending,omitempty"`
	// Running is true while the bucket is being updated.
	Running bool `json:"running,omitempty"`
	// Error is the reason why the last update failed.
	Error string `json:"error,omitempty"`
}
