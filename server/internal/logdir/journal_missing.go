package logdir

// missingFrames counts the unreadable frames in one file of the journal, the directory's write-ahead log. A frame is a checksummed
// block with a sequence number, so a gap in the numbers shows that frames are missing. The question is whether they are corrupt,
// which deserves a warning, or were torn by a crash.
//
// A round (a group commit) writes all its frames with one call, and the disk may store them in any order. So a power loss can leave a
// later frame of the last round without an earlier one. None of that round was acknowledged, so nothing is lost. The format does not
// mark rounds, but the sizes do: every frame of a round except the last has at least fullFrameBytes. If a corrupt frame is mistaken
// for a torn one, only the warning is lost, because the replay treats both alike. A log that lacks records is still reported if it
// ends below its durable floor, the offset up to which it is known to have been fsynced.
type missingFrames struct {
	// corrupt counts the missing frames that are followed by a frame of a later round, which shows that they were once durable.
	corrupt int
	// torn counts the missing frames that may belong to the last round. tornAt is the position of the first of them.
	torn   int
	tornAt int64
}

// skipped records that n frames are missing between the file positions from and to. If that is too little space for n full frames,
// one of them was the last of its round, so they all count as corrupt.
func (m *missingFrames) skipped(n int, from, to int64) {
	if m.torn == 0 {
		m.tornAt = from
	}
	m.torn += n
	if to-from < int64(n)*fullFrameBytes {
		m.roundEnded()
	}
}

// followed records that an intact frame of size bytes is followed by another intact frame, which ends at the position nextEnd. The
// frames that are missing before the two belong to an earlier round if the first is too small to be in the middle of a round, or if
// one write cannot reach from tornAt to nextEnd.
func (m *missingFrames) followed(size int, nextEnd int64) {
	if size < fullFrameBytes || nextEnd-m.tornAt > journalWriteMax {
		m.roundEnded()
	}
}

// roundEnded counts all frames that are missing so far as corrupt, because a later round has followed them.
func (m *missingFrames) roundEnded() {
	m.corrupt += m.torn
	m.torn = 0
}
