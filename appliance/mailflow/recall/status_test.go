package recall

import (
	"testing"

	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
)

func TestOnlyTheAuthorSeesTheRecallByHerAssistant(t *testing.T) {
	inCompany(t, func(c *company) {
		ctx := c.t.Context()
		statusFor := func(reader mesh.MailboxID) (Result, bool) {
			result, wasRequested, err := c.home(reader).service.StatusFor(ctx, names[reader]+"@"+parttest.Domain, "anna@"+parttest.Domain, messageID)
			c.must(err)
			return result, wasRequested
		}
		assistant, _ := c.offices[brno].Host().Company.State().Login("anna@" + parttest.Domain)
		service := c.offices[brno].service
		sent := Sent{ID: [16]byte{1}, Sender: assistant.Mailbox, MessageID: messageID, Mailboxes: []mesh.MailboxID{clara}}
		sent.Authors = []mesh.MailboxID{boris}
		c.must(service.RecordSent(ctx, sent))
		if _, wasRequested := statusFor(boris); wasRequested {
			c.t.Error("a recall is shown before its request")
		}

		_, err := service.Recall(ctx, assistant.Mailbox, messageID)
		c.must(err)
		if result, _ := statusFor(boris); len(result.Recipients) != 1 || result.Recipients[0].State != Recalled {
			c.t.Errorf("the manager sees %+v", result)
		}
		if result, wasRequested := statusFor(clara); wasRequested {
			c.t.Errorf("a recipient sees %+v", result)
		}
	})
}

func TestAuthorOfOneSubmissionDoesNotSeeAnother(t *testing.T) {
	inCompany(t, func(c *company) {
		ctx := c.t.Context()
		const writer = "anna@" + parttest.Domain
		sender, _ := c.offices[brno].Host().Company.State().Login(writer)
		service := c.offices[brno].service
		private := Sent{ID: [16]byte{1}, Sender: sender.Mailbox, MessageID: messageID, Mailboxes: []mesh.MailboxID{clara}}
		c.must(c.home(clara).service.RecordSent(ctx, private))
		claimed := Sent{ID: [16]byte{2}, Sender: sender.Mailbox, MessageID: messageID, External: []string{"petra@example.net"}}
		claimed.Authors = []mesh.MailboxID{boris}
		c.must(c.home(boris).service.RecordSent(ctx, claimed))
		_, err := service.Recall(ctx, sender.Mailbox, messageID)
		c.must(err)

		result, _, err := c.home(boris).service.StatusFor(ctx, names[boris]+"@"+parttest.Domain, writer, messageID)
		c.must(err)
		if len(result.Recipients) != 1 || result.Recipients[0].State != External {
			c.t.Errorf("got %+v", result)
		}
	})
}
