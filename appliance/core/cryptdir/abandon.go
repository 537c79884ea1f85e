package cryptdir

// IsPending reports whether a directory has been created and not committed.
func (d Dir) IsPending() bool {
	file, _ := d.Read()
	return file.IsPending
}

// Abandon makes the next Open discard a pending directory, and start a plain node whose node.json has the content record.
func (d Dir) Abandon(record []byte) error {
	if err := d.Update(func(f *File) { f.IsAbandoned = true }); err != nil {
		return err
	}
	return d.env.Files.Write(d.outside(recordName), record, 0o600)
}
