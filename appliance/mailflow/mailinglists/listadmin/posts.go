package listadmin

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/mime/display"
	"posthouse/transport"
)

// Limits of a preview and of the reason for a rejection.
const (
	maxPreviewBytes = 64 << 10
	maxSourceBytes  = 1 << 20 // of HTML, most of which is markup
	maxAttachments  = 50
	maxReasonRunes  = 1000
)

// The exported methods work only at the list's home and check no permission. The moderators' pages share them with the operations.

// Held returns the posts that wait for a moderator, oldest first.
func (s *Service) Held(ctx context.Context, l mailinglists.List) ([]apitypes.HeldPost, error) {
	held, err := s.lists.Held(ctx, l)
	out := make([]apitypes.HeldPost, len(held))
	for i, p := range held {
		out[i] = apitypes.HeldPost{ID: p.ID.String(), From: p.From, FromName: p.FromName, Subject: p.Subject, Reason: string(p.Reason),
			Received: p.Time, Size: p.Size, IsAuthorVerified: p.IsAuthorVerified,
			CanNotify: p.IsAuthorVerified && p.Reason != mailinglists.ReasonJunk,
			MayBeSent: p.MayBeSent}
	}
	return out, err
}

func (s *Service) findPost(ctx context.Context, l mailinglists.List, id string) (post apitypes.HeldPost, parsed transport.MessageID,
	err error) {
	held, err := s.Held(ctx, l)
	if err != nil {
		return post, parsed, err
	}
	i := slices.IndexFunc(held, func(p apitypes.HeldPost) bool { return p.ID == id })
	if i < 0 {
		return post, parsed, mailinglists.ErrNotHeld
	}
	err = parsed.UnmarshalText([]byte(id))
	return held[i], parsed, err
}

// Preview returns a held post as plain text, so that displaying it cannot run scripts or load remote
// content.
func (s *Service) Preview(ctx context.Context, l mailinglists.List, id string) (out apitypes.HeldPostPreview, err error) {
	post, parsed, err := s.findPost(ctx, l, id)
	if err != nil {
		return out, err
	}
	members, err := s.lists.Members(ctx, l)
	if err != nil {
		return out, err
	}
	message, err := s.lists.HeldMessage(ctx, l, parsed)
	if err != nil {
		return out, err
	}
	body, err := message.Body.Open()
	if err != nil {
		return out, fmt.Errorf("open held post: %w", err)
	}
	defer body.Close()
	if out, err = readPreview(message.Structure, body, message.Body.Size()); err != nil {
		return out, fmt.Errorf("read held post: %w", err)
	}
	out.HeldPost, out.Recipients = post, countIn(members, mailinglists.MemberActive)
	return out, nil
}

// readPreview converts the texts that the webmail would display, and spells out the target of each link.
func readPreview(structure *mime.Structure, raw io.ReaderAt, size int64) (out apitypes.HeldPostPreview, err error) {
	content, err := display.Read(display.Message{Structure: structure, Size: size, Open: display.ReaderSource(raw)}, nil)
	if err != nil {
		return out, err
	}
	for _, part := range content.Texts {
		text, isCut, err := part.ReadText(maxSourceBytes)
		if err != nil {
			return out, err
		}
		if part.IsHTML() {
			text = compose.PlainText(text, true)
		}
		out.Text += strings.TrimSpace(strings.ReplaceAll(text, "\r\n", "\n")) + "\n"
		if out.IsTruncated = isCut || len(out.Text) > maxPreviewBytes; out.IsTruncated {
			out.Text = strings.ToValidUTF8(out.Text[:min(len(out.Text), maxPreviewBytes)], "")
			break
		}
	}
	for _, part := range content.Attachments[:min(len(content.Attachments), maxAttachments)] {
		out.Attachments = append(out.Attachments, part.Name)
	}
	out.IsTruncated = out.IsTruncated || len(content.Attachments) > maxAttachments
	return out, nil
}

// Approve sends a held post to the list's members. Of several calls for one post, only one succeeds.
func (s *Service) Approve(ctx context.Context, l mailinglists.List, id string) (apitypes.HeldPost, error) {
	post, parsed, err := s.findPost(ctx, l, id)
	if err != nil {
		return post, err
	}
	return post, s.lists.Approve(context.WithoutCancel(ctx), l, parsed) // a closed browser must not leave it half approved
}

// Reject refuses a held post, so that it is not sent to the members. A nonempty reason is mailed to
// the author if apitypes.HeldPost.CanNotify is set.
func (s *Service) Reject(ctx context.Context, l mailinglists.List, id, reason string) (apitypes.HeldPost, error) {
	if reason = strings.ReplaceAll(reason, "\r\n", "\n"); utf8.RuneCountInString(reason) > maxReasonRunes {
		return apitypes.HeldPost{}, apitypes.Errorf(apitypes.Usage, "list.reason", "The reason can have at most %d characters.", maxReasonRunes)
	}
	post, parsed, err := s.findPost(ctx, l, id)
	if err != nil {
		return post, err
	}
	return post, s.lists.Reject(context.WithoutCancel(ctx), l, parsed, reason)
}

func (s *Service) showPost(ctx context.Context, ref apitypes.HeldPostRef) (apitypes.HeldPostPreview, error) {
	return atHome(s, api.ShowHeldPost, func(ref apitypes.HeldPostRef) string { return ref.List },
		func(ctx context.Context, l mailinglists.List, ref apitypes.HeldPostRef) (apitypes.HeldPostPreview, error) {
			return s.Preview(ctx, l, ref.ID)
		})(ctx, ref)
}

func authorOf(post apitypes.HeldPost) string { return cmp.Or(post.From, "<>") }

func (s *Service) approveAsAdmin(ctx context.Context, l mailinglists.List, ref apitypes.HeldPostRef) (apitypes.HeldPost, error) {
	post, err := s.Approve(ctx, l, ref.ID)
	if err == nil {
		s.logAuditFailure(s.h.Company.RecordAudit(ctx, fmt.Sprintf("Approved a post from %s to the mailing list %s", authorOf(post), l.Address)))
	}
	return post, err
}

func (s *Service) rejectAsAdmin(ctx context.Context, l mailinglists.List, q apitypes.PostRejection) (apitypes.HeldPost, error) {
	post, err := s.Reject(ctx, l, q.ID, q.Reason)
	if err == nil {
		s.logAuditFailure(s.h.Company.RecordAudit(ctx, fmt.Sprintf("Rejected a post from %s to the mailing list %s", authorOf(post), l.Address)))
	}
	return post, err
}

func (s *Service) confirmApproval(ctx context.Context, ref apitypes.HeldPostRef) (apitypes.Confirmation, error) {
	post, err := s.showPost(ctx, ref)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	q := apitypes.Confirmf("The post from %s will be sent to the members of %s. This cannot be undone.", authorOf(post.HeldPost), ref.List).
		WithAction("Send the post").WithSuccess("The post is being sent to the members.").
		WithLine("Members who will receive the post: %d.", post.Recipients)
	if post.MayBeSent {
		q.Lines = append(q.Lines, "The members may already have this post.")
	}
	return q, nil
}

func (s *Service) confirmRejection(ctx context.Context, q apitypes.PostRejection) (apitypes.Confirmation, error) {
	post, err := s.showPost(ctx, q.HeldPostRef)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("The post from %s will not be sent to the members of %s.", authorOf(post.HeldPost), q.List).
		WithAction("Reject the post").WithSuccess("The post was rejected."), nil
}
