package logdir

// missingFrames counts the frames of a journal half that are unreadable although later frames of their run are intact. It tells
// corruption from a torn write.
//
// A round (a group commit) writes all its frames with one call, and the disk may store them in any order. So a power loss can leave
// a later frame of the last round without an earlier one. None of that round was acknowledged, so nothing is lost. The format does not
// mark rounds, but the sizes do: every frame of a round except the last has at least fullFrameBytes. If a corrupt frame passes for a torn
// one, only its warning is lost, since the durable floor still reveals acknowledged records that a log lacks.
type missingFrames struct {
	// corrupt counts the frames that a later round has followed, which shows that they were durable.
	corrupt int
	// torn counts those that may belong to the last round. tornAt is the position of the first of them.
	torn   int
	tornAt int64
}

// skipped records that n frames are missing between two positions of the file.
func (m *missingFrames) skipped(n int, from, to int64) {
	if m.torn == 0 {
		m.tornAt = from
	}
	m.torn += n
	if to-from < int64(n)*fullFrameBytes {
		m.roundEnded()
	}
}

// followed records that an intact frame of a size is followed by another one, which ends at a position.
func (m *missingFrames) followed(size int, nextEnd int64) {
	if size < fullFrameBytes || nextEnd-m.tornAt > journalWriteMax {
		m.roundEnded()
	}
}

// roundEnded records that the frames which are missing so far are not of the last round.
func (m *missingFrames) roundEnded() {
	m.corrupt += m.torn
	m.torn = 0
}
