//! A certificate of a kind that etcd accepts and rustls does not.

/// A client certificate of X.509 version 1, which rcgen cannot write. OpenSSL 3.0 has signed it without extensions. It
/// is valid from 2020 to 2120.
pub const V1_CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----
MIIBGjCBwwIUHVNzIvws4nJBgZn3gXxPXcaVwvswCgYIKoZIzj0EAwIwDTELMAkG
A1UEAwwCY2EwIBcNMjAwMTAxMDAwMDAwWhgPMjEyMDAxMDEwMDAwMDBaMBMxETAP
BgNVBAMMCGdhcmRlbmVyMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAETb05683y
dx8ZAmuN8p+GoGH2o+GYDJJM0n+MbbmBepTRoQ2DYEGU6iVDh56fXHTnWM2UPFYE
N9gkC0ntMLiFJDAKBggqhkjOPQQDAgNGADBDAiBCtuEau4G3MXrJwLnsgUU8zas2
Xacnv81cVMPW/Y9j6gIfFxs0jBQ3tC1Q6dNqiw0QJa38Cq27rGDdO/TrbKS8OA==
-----END CERTIFICATE-----
";

/// Its key, which protects nothing.
pub const V1_KEY: &str = "-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgtPtPFhHyw5Cl1tQO
lq37QCJc8XQzQm+Q3u4R5H+RmxqhRANCAARNvTnrzfJ3HxkCa43yn4agYfaj4ZgM
kkzSf4xtuYF6lNGhDYNgQZTqJUOHnp9cdOdYzZQ8VgQ32CQLSe0wuIUk
-----END PRIVATE KEY-----
";

/// Its CA, with `CN=ca`.
pub const V1_CA: &str = "-----BEGIN CERTIFICATE-----
MIIBTjCB9qADAgECAhQhLBN884YfkJqZCbwN2/I8seQiMzAKBggqhkjOPQQDAjAN
MQswCQYDVQQDDAJjYTAgFw0yMDAxMDEwMDAwMDBaGA8yMTIwMDEwMTAwMDAwMFow
DTELMAkGA1UEAwwCY2EwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAShNW3/zIvO
YiFLvjE/aZbF8oNgyboD7Fm34xqexVWx2Vhr7tcq97GOGo7Pn9nlmUpganmqHsQn
hLS01Xi1aNhmozIwMDAPBgNVHRMBAf8EBTADAQH/MB0GA1UdDgQWBBR0SKlhxs1S
8ma5BMoslomnavzuCDAKBggqhkjOPQQDAgNHADBEAiAgPfr6WR+kYd9YiASjt0UU
Ibe02H4PhqyPdxey8Rru+AIgB2WrhYIqcHS4it7G8VFqAQRtz37bCnXBIdRQb5ab
SiU=
-----END CERTIFICATE-----
";
