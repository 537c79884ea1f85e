package failover

import (
	"testing"
	"time"

	"posthouse/mesh/domain"
)

func TestABackupFolderOnTheSameMachineIsNoCopy(t *testing.T) {
	folder := t.TempDir()
	withCompany(t, "hq plzen shop", func(c *company) {
		c.addUser("petr", "plzen")
		c.propose(&domain.SetSettings{Values: map[string]string{"backup.place": folder}})
		for _, o := range c.offices {
			_, err := o.checkFolder(c.ctx)
			c.must(err)
		}
		time.Sleep(time.Second)
		c.with(func() { c.at("plzen").published = nil }) // as if its folder were a network share
		for office, want := range map[string]bool{"hq": true, "plzen": false, "shop": false} {
			if got := c.status(office).HasNoCopy; got != want {
				t.Errorf("%s has no copy: %v", office, got)
			}
		}
	})
}

func TestABucketIsACopyOfTheOnlyOffice(t *testing.T) {
	withCompany(t, "hq", func(c *company) {
		for bucket, want := range map[string]copyState{"": hasLostCopy, `{"url":"s3://mail/backups"}`: hasCopy} {
			c.propose(&domain.SetSettings{Values: map[string]string{"backup.place": c.at("hq").node.ID.String(), "backup.bucket": bucket}})
			if got := c.at("hq").copiesOf(c.at("hq").node); got != want {
				t.Errorf("with the bucket %q: got %d, want %d", bucket, got, want)
			}
		}
	})
}
