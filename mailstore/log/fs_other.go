//go:build !linux

package log

import "os"

func fdatasync(f *os.File) error { return f.Sync() }

// flock does nothing: other systems than Linux are used only for development.
func flock(*os.File) error { return nil }
