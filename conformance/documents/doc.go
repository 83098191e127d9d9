// Package documents runs the commands of the pages in docs/, in the order in which a reader meets them, and compares what they
// print with what the page shows. Each page gets a shell, an empty home directory, and a network in which the usual ports are free. It needs root.
//
// A block with lines that begin with "$ " is a session: the lines below a command are its output. In other blocks that begin with a command, every
// line or loop is one. Blocks that name a language are files; conformance/clients runs those of its page. A command without shown output has to succeed. A server, and a command that follows a topic, keep running until the page ends.
//
// In shown output, "…" matches any text, and ids, times and the widths of columns may differ. A command is repeated for some seconds until its
// output matches, as a reader repeats one that reports progress.
//
// The pages that a newcomer reads in a row form the tour: the quickstart, the guide, two pages of docs/start, and docs/use. They share
// the quickstart's node and home directory, so each needs its own names for topics and groups, and must show all of its setup. `up` does nothing
// there, and commands that keep running are stopped at the end of their page. After the tour, `millrace doctor` must pass.
//
// PAGES=connect.md,use/sql.md runs some pages alone. A page of the tour still runs after the quickstart.
//
// Two kinds of HTML comments, which readers do not see, steer the test:
//
//	<!-- test: COMMANDS -->    does what the prose asks of the reader. $BLOCK is the text of the block above, $REPO the clone, and
//	                           `up FLAGS` starts `millrace up` and waits for it; `down` stops it, and `stop` the last command that keeps running;
//	                           `printed TEXT` waits until that command has printed the text
//	<!-- untested: REASON -->  the next block cannot run here
package documents
