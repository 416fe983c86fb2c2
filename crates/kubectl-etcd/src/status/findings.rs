//! What is not as it should be. JSON lists all of it in `attention`, and the screen shows only the causes.

/// How bad a cause is, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// It puts everything else in doubt.
    Stale,
    Outage,
    Data,
    Members,
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Cause(Rank),
    /// It follows from a cause, or repeats one.
    Consequence,
    /// It ends by itself.
    Progress,
}

#[derive(Default)]
pub(super) struct Findings {
    /// The entries of `attention`. `--strict` fails if there are any.
    pub attention: Vec<String>,
    /// The change that is going on, unless a cause says that.
    pub progress: Option<String>,
    texts: Vec<(Kind, String)>,
}

impl Findings {
    /// Adds an entry of `attention` that reads the same on the screen.
    pub fn add(&mut self, kind: Kind, text: impl Into<String>) {
        let text = text.into();
        self.attention.push(text.clone());
        self.show(kind, text);
    }

    /// Adds a text for the screen only.
    pub fn show(&mut self, kind: Kind, text: String) {
        self.texts.push((kind, text));
    }

    /// Adds an entry of `attention` that the screen shows as part of the previous one.
    pub fn advise(&mut self, advice: String) {
        if let Some((_, text)) = self.texts.last_mut() {
            *text = format!("{text}; {advice}");
        }
        self.attention.push(advice);
    }

    /// Each cause once, the worst first. Consequences are shown if their cause is not known.
    pub fn causes(&self) -> Vec<&str> {
        let rank = |kind: Kind| match kind {
            Kind::Cause(rank) => Some(rank),
            Kind::Consequence if self.worst().is_none() => Some(Rank::Other),
            Kind::Consequence | Kind::Progress => None,
        };
        let mut ranked: Vec<_> =
            self.texts.iter().filter_map(|(kind, text)| Some((rank(*kind)?, text))).collect();
        ranked.sort_by_key(|(rank, _)| *rank);
        let mut causes = Vec::new();
        for (_, text) in ranked {
            if !causes.contains(&text.as_str()) {
                causes.push(text.as_str());
            }
        }
        causes
    }

    /// The rank of the worst cause.
    pub fn worst(&self) -> Option<Rank> {
        let ranks = self.texts.iter().filter_map(|(kind, _)| match kind {
            Kind::Cause(rank) => Some(*rank),
            Kind::Consequence | Kind::Progress => None,
        });
        ranks.min()
    }

    /// What to wait for. Beside a cause, a wait may never end, so only a change that is going on counts then.
    pub fn in_progress(&self) -> Option<&str> {
        let wait = self.texts.iter().find(|(kind, _)| *kind == Kind::Progress);
        let wait = wait.filter(|_| self.causes().is_empty()).map(|(_, text)| text.as_str());
        self.progress.as_deref().or(wait)
    }
}
