//! Recognizes compressed and encrypted data by its first bytes, so that such a backup is not reported as corrupt.

/// A compression or encryption format around a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wrapper {
    /// Completes "the data is", for example `compressed with gzip`.
    pub description: &'static str,
    /// The command that writes the content to standard output. It reads a file argument, or else standard input.
    pub command: &'static str,
}

impl Wrapper {
    /// How many bytes [`Self::detect`] needs: the longest signature is the armor header of age.
    pub const SIGNATURE_MAX_BYTES: u64 = 34;

    /// The format of data that starts with `start`. A backup matches none, because it starts with `RC`.
    #[must_use]
    pub fn detect(start: &[u8]) -> Option<Self> {
        let is_age = start.starts_with(b"age-encryption.org/") || start.starts_with(b"-----BEGIN AGE ENCRYPTED FILE");
        let (description, command) = match start {
            [0x1f, 0x8b, ..] => ("compressed with gzip", "gzip -dc"),
            // pzstd starts with a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50, 0x2a, 0x4d, 0x18, ..] => ("compressed with zstd", "zstd -dc"),
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => ("compressed with xz", "xz -dc"),
            [b'B', b'Z', b'h', b'1'..=b'9', ..] => ("compressed with bzip2", "bzip2 -dc"),
            [0x04, 0x22, 0x4d, 0x18, ..] | [0x02, 0x21, 0x4c, 0x18, ..] => ("compressed with lz4", "lz4 -dc"),
            [b'P', b'K', 3, 4, ..] => ("compressed with zip", "funzip"),
            _ if is_age => ("encrypted with age", "age -d -i KEY_FILE"),
            _ if is_openpgp(start) => ("encrypted with OpenPGP", "gpg -d"),
            _ => return None,
        };
        Some(Self { description, command })
    }
}

/// A binary OpenPGP message has no signature. It starts with a session key packet: a tag, one or two length bytes, and a version.
fn is_openpgp(start: &[u8]) -> bool {
    matches!(start, [0x84 | 0x8c | 0xc1 | 0xc3, _, 3..=6, ..] | [0x85 | 0xc1, _, _, 3 | 6, ..])
        || start.starts_with(b"-----BEGIN PGP MESSAGE")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_format_is_recognized_by_its_first_bytes() {
        let starts: [(&[u8], &str); 11] = [
            (b"\x1f\x8b\x08\x00", "gzip -dc"),
            (b"\x28\xb5\x2f\xfd\x04", "zstd -dc"),
            (b"\xfd7zXZ\x00\x00", "xz -dc"),
            (b"BZh91AY", "bzip2 -dc"),
            (b"\x04\x22\x4d\x18\x64", "lz4 -dc"),
            (b"PK\x03\x04\x2d", "funzip"),
            (b"age-encryption.org/v1\n", "age -d -i KEY_FILE"),
            (b"-----BEGIN AGE ENCRYPTED FILE-----", "age -d -i KEY_FILE"),
            (b"\x8c\x0d\x04\x09", "gpg -d"),
            (b"\x85\x01\x8c\x03", "gpg -d"),
            (b"-----BEGIN PGP MESSAGE-----", "gpg -d"),
        ];
        for (start, command) in starts {
            assert!(start.len() as u64 <= Wrapper::SIGNATURE_MAX_BYTES);
            assert_eq!(Wrapper::detect(start).map(|wrapper| wrapper.command), Some(command), "{start:?}");
        }
    }

    #[test]
    fn a_backup_with_a_damaged_byte_matches_no_format() {
        assert_eq!(Wrapper::detect(b""), None);
        for at in 0..4 {
            for byte in 0..=u8::MAX {
                let mut start = *b"RC\x0b\x01\x05\x00\x00\x00";
                start[at] = byte;
                assert_eq!(Wrapper::detect(&start), None, "{start:?}");
            }
        }
    }
}
