package segment

// What the requests of clients may hold of one directory. The bounds are not shared between directories, so that a disk that hangs does
// not stop the others.

// responsePinDivisor is the part of the limit of Handles that responses may pin. Tails may pin half of it.
const responsePinDivisor = 4

// BeginResponsePin reports whether a response may keep the file pinned until EndResponsePin. All loans of one file count as one.
func (h *Handle) BeginResponsePin() bool {
	hs := h.cache
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if h.responsePins == 0 {
		if hs.responseFiles >= max(hs.limit/responsePinDivisor, 1) {
			return false
		}
		hs.responseFiles++
	}
	h.responsePins++
	return true
}

// EndResponsePin ends what BeginResponsePin has granted.
func (h *Handle) EndResponsePin() {
	hs := h.cache
	hs.mu.Lock()
	defer hs.mu.Unlock()
	h.responsePins--
	if h.responsePins == 0 {
		hs.responseFiles--
	}
}

// BeginRebuild waits until one more batch may be re-encoded for the directory. Its memory is needed until it is written, and can be many
// times that of its request.
func (hs *Handles) BeginRebuild() { hs.rebuilds <- struct{}{} }

// EndRebuild says that such a batch was written or dropped.
func (hs *Handles) EndRebuild() { <-hs.rebuilds }
