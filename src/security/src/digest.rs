//! The answer to a challenge (RFC 2195).

use hmac::{Hmac, KeyInit, Mac};
use md5::Md5;

/// `principal digest`, where the digest of the challenge is keyed with the secret.
pub(crate) fn response(principal: &str, secret: &str, challenge: &[u8]) -> String {
    let mut text = format!("{principal} ");
    // Keys of any length are valid.
    if let Ok(mut mac) = Hmac::<Md5>::new_from_slice(secret.as_bytes()) {
        mac.update(challenge);
        text += &hex::encode(mac.finalize().into_bytes());
    }
    text
}

/// Whether two texts are the same, without telling by its time where they differ.
pub(crate) fn same(left: &[u8], right: &[u8]) -> bool {
    left.len() == right.len() && left.iter().zip(right).fold(0, |difference, (l, r)| difference | (l ^ r)) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_response_is_that_of_the_rfc() {
        let challenge = b"<1896.697170952@postoffice.reston.mci.net>";
        assert_eq!(response("tim", "tanstaaftanstaaf", challenge), "tim b913a602c7eda7a495b4e6e7334d3890");
    }
}
