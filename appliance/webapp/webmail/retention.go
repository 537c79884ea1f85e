package webmail

import "posthouse/mailstore"

// retentionDays returns after how many days the messages in the listed folder are deleted, or 0 if they are kept.
func (s *Webmail) retentionDays(v *request, p *readPage) int {
	folder := p.folders[p.Folder]
	isDeleted := p.listed.IsTrash && (folder.Use == "" || folder.Use == mailstore.Trash)
	if !isDeleted && !p.listed.IsJunk {
		return 0
	}
	owner := v.User.Address
	for _, box := range s.d.Directory.SharedMailboxes(v.User) {
		if box.Name == folder.Shared {
			owner = box.Address
		}
	}
	trashDays, junkDays := s.d.Directory.RetentionDays(owner)
	if p.listed.IsJunk {
		return junkDays
	}
	return trashDays
}
