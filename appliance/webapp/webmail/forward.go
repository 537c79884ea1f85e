package webmail

import (
	"errors"
	"net/http"
	"net/url"
	"slices"

	"posthouse/appliance/mailflow/compose"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// maxForwarded limits the messages that are forwarded as attachments at once. The compose page's URL names them all.
const maxForwarded = 100

func errTooManyForwarded(v *request) error {
	return &userError{http.StatusUnprocessableEntity,
		v.Lang.T("At most %d messages can be forwarded at once. Select fewer messages.", maxForwarded)}
}

// forwardSelection redirects to the compose page for forwarding the selected messages as attachments.
func (s *Webmail) forwardSelection(v *request, sel *selection, back string) error {
	messages := sel.messages
	// A row of search results includes the drafts of its conversation.
	isDraft := func(m access.Entry) bool { return m.HasFlag(mailstore.Draft) }
	if others := slices.DeleteFunc(slices.Clone(messages), isDraft); len(others) > 0 {
		messages = others
	}
	switch {
	case sel.missing > 0:
		return &userError{http.StatusNotFound, sel.notes(v)[0]}
	case len(messages) > maxForwarded:
		return errTooManyForwarded(v)
	case len(messages) == 0:
		return s.redirect(v, back, "")
	}
	q := url.Values{"back": {mailPage(back).String()}}
	for _, ref := range refsOf(messages) {
		q.Add("attach", ref.String())
	}
	http.Redirect(v.ResponseWriter, v.Request, "/webmail/write?"+q.Encode(), http.StatusSeeOther)
	return nil
}

// forwardAsAttachmentForm returns the form for a message with the messages that the query names as attachments.
func (s *Webmail) forwardAsAttachmentForm(v *request, author compose.Author, q url.Values) (*composeForm, error) {
	if len(q["attach"]) > maxForwarded {
		return nil, errTooManyForwarded(v)
	}
	var messages []access.Ref
	for _, text := range q["attach"] {
		ref, err := access.ParseRef(text)
		if err != nil {
			return nil, errDraftNotFound
		}
		messages = append(messages, ref)
	}
	draft, err := compose.ForwardAsAttachments(v.Context(), v.Mail, author, messages)
	if tooLarge, ok := errors.AsType[*compose.TooLargeError](err); ok {
		return nil, &userError{http.StatusRequestEntityTooLarge,
			v.Lang.T("“%s” is too large to attach. A message can be at most %s, including its attachments.", tooLarge.Name,
				v.Lang.Size(author.MaxMessageBytes))}
	} else if err != nil {
		return nil, err
	}
	return s.draftForm(v, &draft), nil
}
