package segment

// This file limits two resources of a log directory that client requests can occupy: the file descriptors that fetch responses keep
// open, and the memory for re-encoded batches. Each directory has its own limits, so that a disk that hangs does not stop the others.

// responsePinDivisor limits the files that responses may pin to a quarter of Handles.limit. Files with appends that are buffered in
// memory may pin half of that limit.
const responsePinDivisor = 4

// BeginResponsePin reports whether a response may keep the file pinned (open) until EndResponsePin. All responses that pin the same
// file count as one towards the limit.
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

// EndResponsePin undoes a successful BeginResponsePin.
func (h *Handle) EndResponsePin() {
	hs := h.cache
	hs.mu.Lock()
	defer hs.mu.Unlock()
	h.responsePins--
	if h.responsePins == 0 {
		hs.responseFiles--
	}
}

// BeginReencode waits until one more produced batch may be re-encoded for the directory, for example with another codec. The number is
// limited because such a batch stays in memory until it is written, and can be many times as large as its request.
func (hs *Handles) BeginReencode() { hs.reencodeSlots <- struct{}{} }

// EndReencode undoes BeginReencode, once the re-encoded batch was written or dropped.
func (hs *Handles) EndReencode() { <-hs.reencodeSlots }
