// Package logfile follows log files through their rotations, as Logstash's input file does.
//
// The source keeps a position for each stream: the bytes that were written to a log between two rotations. A stream moves from file to
// file, and inodes are reused, so a stream is recognized by its content: fingerprints of its first bytes (head) and of those before the
// position (tail).
//
//	           rename              gzip
//	app.log ─────────▶ app.log.1 ───────▶ app.log.1.gz
//	        ╰────────▶
//	       copy, then cut
//
// A scan (listing.go) lists the files that paths matches and their rotated neighbours, and gives each at most one stream (assign.go):
//
//  1. A stream stays in its inode, whatever the name, while both fingerprints fit, unless a rotated file proves that they
//     fit only a shared header.
//  2. A stream that has lost its file moves to a rotated file of its log that fits. The name counts because two programs may begin their
//     logs with the same lines.
//  3. Any other file that paths matches is a new stream (adopt.go). So is a rotated file that was written since the connector first
//     started: it was rotated before a scan saw it. A file that only copies the beginning of another stream does not count.
//
// Between two reads a stream keeps no text. An unfinished line or joined event is read again from the position when the file grows.
package logfile
