package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// listFiles returns the sorted paths of the source files below root, without those that git ignores. In a source archive,
// it leaves out the folders that builds create.
func listFiles(root string) ([]string, error) {
	if _, err := os.Stat(filepath.Join(root, ".git")); err != nil {
		return walkArchive(root)
	}
	out, err := exec.Command("git", "-C", root, "ls-files", "-z", "--cached", "--others", "--exclude-standard").Output()
	if err != nil {
		return walkArchive(root) // git is missing, or refuses a repository of another user
	}

	files := strings.Split(string(out), "\x00")
	files = slices.DeleteFunc(files, func(file string) bool {
		info, err := os.Stat(filepath.Join(root, file))
		return err != nil || info.IsDir()
	})
	slices.Sort(files)
	return slices.Compact(files), nil
}

func walkArchive(root string) (files []string, err error) {
	err = fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case slices.Contains([]string{".git", ".ci/js/node_modules", "bin", "dist"}, name):
			return fs.SkipDir
		case !d.IsDir():
			files = append(files, name)
		}
		return nil
	})
	slices.Sort(files)
	return files, err
}

// isClean reports whether the current directory is a git checkout in which nothing but the record is uncommitted.
func isClean() bool {
	changes, err := exec.Command("git", "status", "--porcelain", "--", ".", ":!"+recordFile).Output()
	return err == nil && len(changes) == 0
}
