//! The messages of etcd's `api/etcdserverpb/rpc.proto`, with the fields that the operator reads or sends.

/// `ResponseHeader`
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Header {
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    #[prost(int64, tag = "3")]
    pub revision: i64,
    #[prost(uint64, tag = "4")]
    pub raft_term: u64,
}

/// `StatusResponse`
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Status {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    #[prost(string, tag = "2")]
    pub version: String,
    #[prost(int64, tag = "3")]
    pub db_size: i64,
    #[prost(uint64, tag = "4")]
    pub leader: u64,
    #[prost(uint64, tag = "5")]
    pub raft_index: u64,
    #[prost(uint64, tag = "6")]
    pub raft_term: u64,
    #[prost(uint64, tag = "7")]
    pub raft_applied_index: u64,
    #[prost(int64, tag = "9")]
    pub db_size_in_use: i64,
    #[prost(bool, tag = "10")]
    pub is_learner: bool,
    #[prost(string, tag = "11")]
    pub storage_version: String,
}

/// `Member`
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Listed {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(string, repeated, tag = "3")]
    pub peer_urls: Vec<String>,
    #[prost(string, repeated, tag = "4")]
    pub client_urls: Vec<String>,
    #[prost(bool, tag = "5")]
    pub is_learner: bool,
}

/// `MemberListResponse`, and the responses to a promotion and a removal.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct List {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<Listed>,
}

/// `MemberAddResponse`
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Added {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    #[prost(message, optional, tag = "2")]
    pub member: Option<Listed>,
}

/// `MemberAddRequest`
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct PeerUrls {
    #[prost(string, repeated, tag = "1")]
    pub urls: Vec<String>,
}

/// The requests of a promotion and a removal.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Id {
    #[prost(uint64, tag = "1")]
    pub id: u64,
}
