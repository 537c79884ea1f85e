package webmail

import (
	"net/url"

	"posthouse/appliance/mailflow/compose"
	"posthouse/mailstore/access"
)

// resendForm returns the form for a new message with the recipients and the content of a sent one.
func (s *Webmail) resendForm(v *request, author compose.Author, q url.Values) (*composeForm, error) {
	ref, err := access.ParseRef(q.Get("resend"))
	if err != nil {
		return nil, errDraftNotFound
	}
	original, err := compose.LoadOriginal(v.Context(), v.Mail, ref)
	if err != nil {
		return nil, err
	}
	draft := compose.Resend(author, original)
	draft.ID = q.Get("id")
	form := s.draftForm(v, &draft)
	// Unlike a reply, the form does not fold its recipients and subject: they are often what was wrong.
	form.Kind, form.ImageSource, form.LosesFormatting = "new", original.Ref.String(), draft.HTML != ""
	if original.IsTooLong {
		form.Notice = v.Lang.T("The text of this draft is too long for the editor, so it is attached as a file.")
	} else if original.IsSimplified {
		form.Notice = v.Lang.T("The editor cannot keep all of this draft's formatting. " +
			"To keep the formatting, edit the draft in the mail client that created it.")
	}
	return form, nil
}
