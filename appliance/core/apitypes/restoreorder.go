package apitypes

import "posthouse/appliance/core/i18n/phrase"

// RestoreOrder compares the users and settings in the backups of a company's offices. It matters if all offices were
// lost, because the others adopt the users and settings of the office that is promoted.
type RestoreOrder struct {
	// First is the name of the master candidate whose backup has the newest users and settings. Restore and promote it
	// first. It is omitted if no candidate's backup could be read.
	First string `json:"first,omitempty"`
	// NewerBranch is the name of a branch-only office whose backup has even newer ones. A promotion discards them.
	NewerBranch string `json:"newer_branch,omitempty"`
	// Unchecked names the offices whose backups could not be read in the same folder.
	Unchecked []string `json:"unchecked,omitempty"`
}

// CodeNewerBackup is the error code for a promotion that is refused because another office must be restored and promoted.
const CodeNewerBackup = "mesh.newer-backup"

// CheckPromotion returns an error if promoting the restored office named self would discard changes that a master
// candidate's backup has. o may be nil.
func (o *RestoreOrder) CheckPromotion(self string) error {
	if o == nil || o.First == "" || o.First == self || o.NewerBranch == self {
		return nil
	}
	return Errorf(Conflict, CodeNewerBackup,
		"The backup of %s has newer users and settings. Promoting this office would discard those changes, such as an offboarding.", o.First).
		WithNext("Restore %s if it was lost, and promote it instead. If its backup is unusable or may be forged, "+
			"run: posthouse mesh promote --discard-newer.", o.First)
}

// Advise returns the sentences about the office to promote, for the restored office named self. o may be nil.
func (o *RestoreOrder) Advise(self string) (advice []*phrase.Message) {
	if o == nil {
		return nil
	}
	if o.First == self {
		advice = append(advice, phrase.New("If all offices were lost, promote this one: its backup has the newest users and settings."))
	} else if o.First != "" {
		advice = append(advice, phrase.New("If all offices were lost, restore and promote %s first, "+
			"because its backup has the newest users and settings. Promoting another office discards those changes, such as an offboarding.",
			o.First))
	}
	if o.NewerBranch != "" {
		advice = append(advice, phrase.New("The backup of the branch-only office %s has later changes, which a promotion discards. "+
			"Repeat recent changes afterward, such as an offboarding.", o.NewerBranch))
	}
	if len(o.Unchecked) > 0 {
		advice = append(advice, phrase.New("The backups of %s could not be read in the same folder, and may have newer users and settings.",
			FormatList(o.Unchecked)))
	}
	return advice
}
