//go:build planted

package planted

// Enabled is true in a build with the tag "planted".
const Enabled = true
