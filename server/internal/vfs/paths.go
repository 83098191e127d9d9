package vfs

import "path/filepath"

// Absolute returns the absolute form of a path, or its cleaned form if the working directory is unknown.
func Absolute(name string) string {
	if absolute, err := filepath.Abs(name); err == nil {
		return absolute
	}
	return filepath.Clean(name)
}

// SamePath reports whether two paths are equal once they are absolute. It follows no symbolic link.
func SamePath(a, b string) bool { return Absolute(a) == Absolute(b) }
