package log

// Spill stores the body as a separate segment regardless of its size, so that the sealed draft holds neither memory nor
// a file descriptor. It must be called before the first Write.
func (d *Draft) Spill() error {
	if d.err == nil && !d.spooled() {
		d.err = d.spool()
	}
	return d.err
}

// IsInMemory reports whether the body is held in memory, to be stored inside its record.
func (d *Draft) IsInMemory() bool { return !d.spooled() }
