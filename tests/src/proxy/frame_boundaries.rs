//! Finds the beginnings and ends of frames in a stream.

use super::CutPoint;

const PREFIX_BYTES: usize = 4;

/// Follows a stream of frames. Each frame begins with its length.
#[derive(Debug, Default)]
pub(super) struct FrameTracker {
    /// Number of complete frames.
    pub(super) complete: u64,
    /// Number of bytes of the next frame so far, including its length field.
    seen: u64,
    prefix: [u8; PREFIX_BYTES],
}

impl FrameTracker {
    /// Advances through `chunk`, the next bytes of the stream, and stops at `cut`, the position of a requested reset.
    /// That position is counted after the first `since` frames. Returns its offset in `chunk`, if it lies there.
    pub(super) fn advance(&mut self, chunk: &[u8], cut: Option<CutPoint>, since: u64) -> Option<usize> {
        let mut at = 0;
        while at < chunk.len() {
            if cut.is_some_and(|cut| self.is_at(cut, since)) {
                return Some(at);
            }
            self.push_byte(chunk[at]);
            at += 1;
            if let (None, Some(length)) = (cut, self.length()) {
                // Without a cut, only the last byte of the frame matters.
                let skipped = (chunk.len() - at).min((length - self.seen - 1) as usize);
                at += skipped;
                self.seen += skipped as u64;
            }
        }
        None
    }

    fn is_at(&self, cut: CutPoint, since: u64) -> bool {
        let in_a_frame_to_cut = self.complete >= since + cut.frames && self.seen > 0;
        // A frame's length is unknown until its length field is complete. No frame ends before that, so the next byte
        // cannot be its last one then.
        let last_byte_is_next = self.length().is_some_and(|length| self.seen + 1 == length);
        in_a_frame_to_cut && (self.seen >= cut.bytes || last_byte_is_next)
    }

    /// Returns the length of the current frame with its length field, once it is known.
    fn length(&self) -> Option<u64> {
        let prefix_bytes = PREFIX_BYTES as u64;
        (self.seen >= prefix_bytes).then(|| u64::from(u32::from_be_bytes(self.prefix)) + prefix_bytes)
    }

    fn push_byte(&mut self, byte: u8) {
        if let Some(place) = usize::try_from(self.seen).ok().and_then(|seen| self.prefix.get_mut(seen)) {
            *place = byte;
        }
        self.seen += 1;
        if self.length().is_some_and(|length| self.seen >= length) {
            self.complete += 1;
            self.seen = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Frames of 5, 6 and 9 bytes.
    const STREAM: [u8; 20] = [0, 0, 0, 1, 9, 0, 0, 0, 2, 9, 9, 0, 0, 0, 5, 9, 9, 9, 9, 9];

    #[test]
    fn cut_falls_inside_frame_for_any_chunking() {
        for (cut, expected) in [((0, 1), 1), ((0, 4), 4), ((0, 100), 4), ((1, 3), 8), ((1, 5), 10), ((2, 6), 17)] {
            let (frames, bytes) = cut;
            for piece in 1..=STREAM.len() {
                let mut follower = FrameTracker::default();
                let mut before = 0;
                let mut found = None;
                for chunk in STREAM.chunks(piece) {
                    found = follower.advance(chunk, Some(CutPoint { frames, bytes }), 0).map(|at| before + at);
                    if found.is_some() {
                        break;
                    }
                    before += chunk.len();
                }
                assert_eq!(found, Some(expected), "{cut:?} in pieces of {piece}");
            }
        }
    }

    #[test]
    fn frames_are_counted_for_any_chunking() {
        for piece in 1..=STREAM.len() {
            let mut frames = FrameTracker::default();
            STREAM.chunks(piece).for_each(|chunk| assert_eq!(frames.advance(chunk, None, 0), None));
            assert_eq!((frames.complete, frames.seen), (3, 0), "in pieces of {piece}");
        }
    }

    #[test]
    fn frames_are_counted_from_cut_request() {
        let mut frames = FrameTracker::default();
        assert_eq!(frames.advance(&STREAM[..7], None, 0), None);
        assert_eq!(frames.complete, 1);
        assert_eq!(frames.advance(&STREAM[7..], Some(CutPoint { frames: 1, bytes: 1 }), 1), Some(5));
    }
}
