package mailstore

// HasOriginalFlags reports whether a message exists and its flags have never changed in this folder.
func (f *Folder) HasOriginalFlags(uid UID) (bool, error) {
	isOriginal := false
	err := f.visit([]UID{uid}, func(m *msg) { isOriginal = m.mod == m.created })
	return isOriginal, err
}
