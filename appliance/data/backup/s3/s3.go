// Package s3 reads and writes the objects below one prefix of an S3 bucket, for package backup. It uses only the
// endpoint and the credentials that it is given, never those of the environment or of a cloud's metadata service.
// Its errors are worded for administrators and contain no credentials.
package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/webproxy"
	"posthouse/mesh/textfit"
)

const (
	// dialTimeout lets a command report a firewall that drops packets while the administrator still waits.
	dialTimeout = 10 * time.Second
	// stallTimeout ends a connection that makes no progress. A transfer has no total limit, because lines can be slow.
	stallTimeout = 2 * time.Minute
	// maxSingleBytes is the largest object that is sent in one request. Smaller ones avoid multipart uploads, whose
	// parts remain in the bucket after a crash.
	maxSingleBytes = 1 << 30
	// maxQuoteLength bounds a provider's message in an error.
	maxQuoteLength = 300
)

var locationPattern = regexp.MustCompile(`^s3://([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])((?:/[\w-][\w.-]*)*)/?$`)

// DialFunc opens a network connection.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Bucket is a prefix in a bucket. Object names are relative to it. A Bucket is safe for concurrent use.
type Bucket struct {
	client             *minio.Core
	name, prefix, host string
	maxSingleBytes     int64
	responses          *responseWatcher
	redactor           *strings.Replacer // removes the credentials from a text
	lockUntil          func() time.Time  // nil unless uploads are locked
	past               *pastView         // nil for the current versions
}

// Object describes a stored object.
type Object struct {
	SizeBytes int64
	// ModifiedAt is when it was written, by the provider's clock.
	ModifiedAt time.Time
	// IsArchived reports a storage class from which the object cannot be read.
	IsArchived bool
}

// Open validates a location such as s3://bucket/prefix and its access data. It sends no request. proxy may be nil.
func Open(location string, access apitypes.BucketAccess, dial DialFunc, proxy webproxy.Func) (*Bucket, error) {
	match := locationPattern.FindStringSubmatch(location)
	if match == nil || len(location) > 512 {
		return nil, apitypes.Errorf(apitypes.Usage, "bucket.url",
			"Specify the bucket as s3://bucket/prefix, using only letters, digits, periods, hyphens and underscores.")
	}
	errEndpoint := apitypes.Errorf(apitypes.Usage, "bucket.endpoint",
		"Specify the endpoint as a URL without a path, such as https://s3.example.com.")
	endpoint, err := url.Parse(access.Endpoint)
	if err != nil || endpoint.Scheme != "https" && endpoint.Scheme != "http" ||
		strings.TrimSuffix(access.Endpoint, "/") != endpoint.Scheme+"://"+endpoint.Host {
		return nil, errEndpoint
	}
	if access.AccessKey == "" || access.SecretKey == "" {
		return nil, apitypes.Errorf(apitypes.Usage, "bucket.credentials", "Enter the access key and the secret key for the bucket.")
	}
	transport := &responseWatcher{RoundTripper: &http.Transport{DialContext: dial.withTimeouts, Proxy: proxy, DisableCompression: true,
		IdleConnTimeout: 30 * time.Second, OnProxyConnectResponse: webproxy.CheckResponse}}
	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds: credentials.NewStaticV4(access.AccessKey, access.SecretKey, ""), Secure: endpoint.Scheme == "https",
		Region: access.Region, MaxRetries: maxAttempts, Transport: locationRetrier{transport},
	})
	if err != nil {
		return nil, errEndpoint
	}
	return &Bucket{client: client, name: match[1], prefix: strings.TrimPrefix(match[2]+"/", "/"), host: endpoint.Host,
		maxSingleBytes: maxSingleBytes, responses: transport,
		redactor: strings.NewReplacer(access.SecretKey, "…", access.AccessKey, "…")}, nil
}

func (dial DialFunc) withTimeouts(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return stallConn{c}, nil
}

// stallConn fails after stallTimeout without progress in either direction.
type stallConn struct{ net.Conn }

// Read implements io.Reader.
func (c stallConn) Read(b []byte) (int, error) {
	c.SetDeadline(time.Now().Add(stallTimeout))
	return c.Conn.Read(b)
}

// Write implements io.Writer.
func (c stallConn) Write(b []byte) (int, error) {
	c.SetDeadline(time.Now().Add(stallTimeout))
	return c.Conn.Write(b)
}

// Check writes, lists, reads and deletes a test object.
func (b *Bucket) Check(ctx context.Context) error {
	name := "check-" + rand.Text()
	if _, err := b.List(ctx, name); err != nil { // first, because some servers create a missing bucket on a write
		return err
	}
	if err := b.Write(ctx, name, []byte(name)); err != nil {
		return err
	}
	_, err := b.Read(ctx, name)
	return cmp.Or(err, b.Remove(ctx, name))
}

// List returns the objects whose names start with prefix. Like a directory listing, it does not descend
// past the next slash: such objects are represented by one name that ends with it.
func (b *Bucket) List(ctx context.Context, prefix string) (map[string]Object, error) {
	objects := map[string]Object{}
	err := b.list(ctx, prefix, func(name string, object minio.ObjectInfo) {
		objects[name] = Object{object.Size, object.LastModified, object.StorageClass == "GLACIER" || object.StorageClass == "DEEP_ARCHIVE"}
	})
	if err != nil {
		return nil, b.explain(err)
	}
	return objects, nil
}

// Put stores an object. The server verifies its checksum.
func (b *Bucket) Put(ctx context.Context, name string, content *io.SectionReader) error {
	options := minio.PutObjectOptions{SendContentMd5: true, DisableContentSha256: true, DisableMultipart: content.Size() <= b.maxSingleBytes}
	if b.lockUntil != nil {
		options.Mode = minio.Compliance
		options.RetainUntilDate = b.lockUntil()
	}

	_, err := b.client.Client.PutObject(ctx, b.name, b.prefix+name, io.NewSectionReader(content, 0, content.Size()), content.Size(), options)
	if b.lockUntil != nil {
		return b.explainLock(err, options.RetainUntilDate)
	}
	return b.explain(err)
}

// Write is Put for content that is in memory.
func (b *Bucket) Write(ctx context.Context, name string, content []byte) error {
	return b.Put(ctx, name, io.NewSectionReader(bytes.NewReader(content), 0, int64(len(content))))
}

// Remove deletes an object, which need not exist.
func (b *Bucket) Remove(ctx context.Context, name string) error {
	return b.explain(b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}))
}

func (b *Bucket) explain(err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return apitypes.Errorf(apitypes.Unavailable, "bucket.certificate", "The certificate of %s is not trusted: %s.", b.host, e.Err.Error()).
			WithNext("Check the endpoint's host name and this server's clock. To trust a private CA, copy its certificate to " +
				"/usr/local/share/ca-certificates as a .crt file, run update-ca-certificates, and restart Posthouse.")
	}
	switch reply, _ := errors.AsType[minio.ErrorResponse](err); {
	case reply.Code == minio.NoSuchKey, reply.Code == minio.NoSuchVersion, reply.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return fmt.Errorf("read from the bucket %s: %w", b.name, fs.ErrNotExist)
	case reply.Code == minio.NoSuchBucket:
		return apitypes.Errorf(apitypes.NotFound, "bucket.missing", "The bucket %s does not exist at %s.", b.name, b.host).
			WithNext("Check its name, or create it at your provider.")
	case reply.Code == "InvalidObjectState":
		return apitypes.Errorf(apitypes.Unavailable, "bucket.archived", "%s has archived objects in the bucket %s (%s).",
			b.host, b.name, b.quote(err)).
			WithNext("At the provider, remove the rule that archives objects, and move them back to the standard storage class.")
	case reply.Code != "RequestTimeTooSkewed" && (reply.StatusCode == http.StatusForbidden || reply.StatusCode == http.StatusUnauthorized):
		e := apitypes.Errorf(apitypes.Usage, "bucket.denied", "%s denied access to the bucket %s (%s).", b.host, b.name, b.quote(err))
		if accountLimitPattern.MatchString(reply.Code + " " + reply.Message) {
			return e.WithNext("Check the limits and the payments of your account at the provider.")
		}
		return e.WithNext("Check the access key and the secret key. They must allow listing, reading, writing and deleting objects.")
	}
	return apitypes.Errorf(apitypes.Unavailable, "bucket.failed", "A request for the bucket %s at %s failed: %s.", b.name, b.host,
		b.quote(err)).WithNext("Check the endpoint, the region, the firewall and this server's clock.")
}

var accountLimitPattern = regexp.MustCompile(`(?i)exceeded|quota|billing|payment|suspended|AccountProblem`)

// quote returns the provider's code and message as one short line without the credentials.
func (b *Bucket) quote(err error) string {
	text := err.Error()
	if reply, ok := errors.AsType[minio.ErrorResponse](err); ok && reply.Code != text {
		text = reply.Code + ": " + text
	}
	text = textfit.PrintableLine(b.redactor.Replace(text))
	return strings.TrimSuffix(fmt.Sprintf("%.*s", maxQuoteLength, text), ".")
}
