//! The flags of etcdctl that this binary lacks.

pub(super) const NEEDS_CA: &str = "https needs a CA certificate; pass --cacert FILE. For an etcd with --auto-tls, that is its own \
                                   certificate, DATA_DIR/fixtures/client/cert.pem";

/// What to do instead of passing this flag.
pub(crate) fn instead_of(flag: &str) -> Option<&'static str> {
    Some(match flag {
        "--insecure-skip-tls-verify" => NEEDS_CA,
        "--insecure-transport" => "omit it; --cacert FILE enables TLS",
        "--discovery-srv" | "--discovery-srv-name" | "--insecure-discovery" => {
            "pass one member as --endpoints; the others are discovered"
        }
        "--dial-timeout"
        | "--command-timeout"
        | "--keepalive-time"
        | "--keepalive-timeout"
        | "--max-recv-bytes"
        | "--max-request-bytes" => "omit it; each call to etcd has its own limits",
        "--write-out" | "-w" => "for JSON, pass --json",
        "--debug" => "pass --log debug",
        _ => return None,
    })
}
