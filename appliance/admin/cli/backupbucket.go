package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// bucketFlags adds the flags that locate a bucket. The credentials have none, because other users can read a command line.
func bucketFlags(c *cobra.Command, access *apitypes.BucketAccess) {
	c.Flags().StringVar(&access.Endpoint, "endpoint", "", "`URL` of the S3 service that has the bucket, such as https://s3.example.com")
	c.Flags().StringVar(&access.Region, "region", "", "the bucket's region, if the S3 service does not report it")
}

// lockDays is the value of --lock.
type lockDays int

// String implements pflag.Value.
func (d *lockDays) String() string { return strconv.Itoa(int(*d)) }

// Type implements pflag.Value.
func (d *lockDays) Type() string { return "days" }

// Set implements pflag.Value.
func (d *lockDays) Set(text string) error {
	if text == "off" {
		*d = 0
		return nil
	}
	days, err := strconv.Atoi(strings.TrimSuffix(text, "d"))
	if err != nil {
		return errors.New("expected a number of days, such as 30d, or off")
	}
	*d = lockDays(days)
	return nil
}

// askBucketAccess adds the credentials to the values of bucketFlags. It returns nil if none of those flags was given.
func (a *app) askBucketAccess(location string, access apitypes.BucketAccess) (_ *apitypes.BucketAccess, err error) {
	switch {
	case access == apitypes.BucketAccess{}:
		return nil, nil
	case !apitypes.IsBucketURL(location) || access.Endpoint == "":
		return nil, &ExitError{exUsage, errors.New("specify a bucket and its endpoint: s3://bucket/prefix --endpoint https://s3.example.com")}
	}
	if access.AccessKey, err = a.secret("Access key: "); err == nil {
		access.SecretKey, err = a.secret("Secret key: ")
	}
	access.AccessKey, access.SecretKey = strings.TrimSpace(access.AccessKey), strings.TrimSpace(access.SecretKey)
	return &access, err
}

// printBucket describes the bucket, if there is one.
func (a *app) printBucket(s *apitypes.BucketStatus) {
	if s == nil {
		return
	}
	fmt.Fprintln(a.Out, printable(fmt.Sprintf("%s receives the backups and copies them to %s at %s.", s.Office, s.URL, s.Endpoint)))
	for _, line := range s.DescribeCompression() {
		fmt.Fprintln(a.Out, printable(line))
	}
	if len(s.Pending) > 0 {
		fmt.Fprintf(a.Out, "Not yet in the bucket: the latest backup of %s.\n", printable(apitypes.FormatList(s.Pending)))
	}
	if s.Error != "" {
		fmt.Fprintln(a.Out, "The last attempt failed:", printable(s.Error))
	}
	for _, line := range append(s.DescribeLock(), s.Health.Describe()...) {
		fmt.Fprintln(a.Out, printable(line))
	}
}

// bucketState returns the state of an office's finished backup. s is nil without a bucket.
func bucketState(s *apitypes.BucketStatus, office string) string {
	switch {
	case s == nil:
		return "ok"
	case !s.IsKnown:
		return "unknown in the bucket"
	case slices.Contains(s.Pending, office):
		return "not in the bucket yet"
	case slices.Contains(s.Health.DamagedOffices, office):
		return "damaged in the bucket"
	case s.Health.ArchivedBytes > 0 || s.Health.CheckError != "":
		return "unreadable in the bucket"
	case s.Health.VerifiedBytes == 0:
		return "copied, not verified yet"
	}
	return "ok"
}

// awaitBucket waits until the bucket, if there is one, has the latest backups.
func (a *app) awaitBucket(ctx context.Context, n *api.Client) error {
	for {
		b, err := api.Backup.Call(ctx, n)
		switch s := b.Bucket; {
		case err != nil || s == nil:
			return err
		case !s.IsKnown:
			fmt.Fprintf(a.Out, "%s copies the backup to %s. To check, run at that office: posthouse backup status\n", s.Office, s.URL)
			return nil
		case len(s.Pending) == 0:
			fmt.Fprintf(a.Out, "Copied to %s.\n", s.URL)
			if c, hasProblem := s.Health.Problem(); hasProblem {
				fmt.Fprintln(a.Out, printable(c.Text), c.NextStep)
			}
			return nil
		case !s.Running && s.Error != "":
			return apitypes.Errorf(apitypes.Unavailable, "backup.failed", "The latest backup of %s is not in %s. %s",
				apitypes.FormatList(s.Pending), s.URL, s.Error)
		}
		if !mesh.Sleep(ctx, 500*time.Millisecond) {
			return ctx.Err()
		}
	}
}
