//! Does what a user does after a refusal: takes the flags from its message, and repeats the command with them.

use anyhow::Result;

use super::program::{ABORTED, Call, Output};

pub const ALLOW_INEXACT: &str = "--allow-inexact";
pub const LENIENT: &str = "--strict=false";
pub const SKIP_LEASED: &str = "--skip-leased";
pub const WITH_LEASED: &str = "--skip-leased=false";
pub const OTHER_CLUSTER: &str = "--allow-other-cluster";
/// The flags with which a user chooses other data than the first command asked for.
const SELECTORS: [&str; 3] = ["--uid", "--backup", "--at"];
/// The words that may stand between two flags that belong together.
const LINKS: [&str; 3] = ["and", "together", "with"];
/// The flags after this need the address of the other store, which the message does not know.
const IN_THE_COPY: &str = "in the copy; select the earlier data with";
/// No command has this many different doubts.
const MOST_REFUSALS: usize = 5;

/// Which flags the user takes if a message has several sets.
#[derive(Clone, Copy)]
pub enum Taste {
    /// Those that keep the data that was refused. A message names them after those that select other data.
    SameData,
    /// Counts the sets, and wraps around.
    Nth(usize),
}

pub struct User {
    pub taste: Taste,
    /// Whether only a doubt can make the command fail.
    pub expects_success: bool,
    /// Whether etcd was replaced, without which nobody passes [`OTHER_CLUSTER`].
    pub knows_of_other_cluster: bool,
}

/// How a refusal has let its user down.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Letdown {
    /// It names no flag, although accepting every doubt and an inexact result ends it.
    Unnamed,
    /// With its flags, it comes again.
    Repeated,
    /// With its flags, the command fails and names no others.
    Useless,
}

impl Letdown {
    pub fn subject(self, output: &Output) -> String {
        format!("{self:?}+{}", output.command).to_lowercase()
    }
}

impl User {
    /// Returns the output of the last attempt, which also has the earlier refusals.
    pub async fn insist(
        &self,
        first: &Call,
        mut run: impl AsyncFnMut(&Call) -> Result<Output>,
    ) -> Result<(Output, Option<Letdown>)> {
        let (mut call, mut refusals) = (first.clone(), Vec::new());
        let (mut output, letdown) = loop {
            let output = run(&call).await?;
            let Some(message) = output.refusal() else { break (output, None) };
            if refusals.contains(&message) || refusals.len() == MOST_REFUSALS {
                break (output, Some(Letdown::Repeated));
            }
            if let Some(next) = self.choose(&call, &message) {
                refusals.push(message);
                call = next;
                continue;
            }
            if !refusals.is_empty() {
                let is_useless = self.expects_success || output.code == 2;
                break (output, is_useless.then_some(Letdown::Useless));
            }
            // Whatever its wording, a refusal was for a doubt or an inexact result if these flags end it.
            let careless = call.clone().set(LENIENT).set(ALLOW_INEXACT);
            if careless == call || output.command == "drill" {
                break (output, None);
            }
            let again = run(&careless).await?;
            if again.refusal().is_some() {
                break (output, None);
            }
            refusals.push(message);
            let letdown = (again.code != ABORTED).then_some(Letdown::Unnamed);
            break (again, letdown);
        };
        output.added = output.call.words.clone();
        output.added.retain(|it| !first.words.contains(it));
        output.refusals = refusals;
        Ok((output, letdown))
    }

    fn choose(&self, call: &Call, message: &str) -> Option<Call> {
        let mut offers = offers(message);
        offers.retain(|it| {
            let is_new = it.apply(call) != *call;
            is_new && (self.knows_of_other_cluster || !it.has(OTHER_CLUSTER))
        });
        let offer = match self.taste {
            Taste::Nth(number) => offers.iter().cycle().nth(number),
            Taste::SameData => {
                offers.iter().max_by_key(|it| (it.has(WITH_LEASED), !it.has(LENIENT)))
            }
        };
        offer.map(|it| it.apply(call))
    }
}

/// Flags that a message names together, or tells the user to omit.
#[derive(Debug, Default, PartialEq)]
pub struct Offer {
    words: Vec<String>,
    omits_key: bool,
    is_elsewhere: bool,
}

impl Offer {
    fn has(&self, word: &str) -> bool {
        self.words.iter().any(|it| it == word)
    }

    fn apply(&self, call: &Call) -> Call {
        let mut call = self.words.iter().fold(call.clone(), |call, word| call.set(word));
        call.words.retain(|it| !self.omits_key || !it.starts_with("--key-file="));
        call
    }
}

/// The sets of flags in a message, without those whose value the user would have to look up.
pub fn offers(message: &str) -> Vec<Offer> {
    let words: Vec<_> = message.split_whitespace().collect();
    let (mut offers, mut is_open, mut index) = (Vec::<Offer>::new(), false, 0);
    while let Some(&word) = words.get(index) {
        let Some((flag, length)) = flag(word, words.get(index + 1).copied()) else {
            is_open &= LINKS.contains(&word);
            index += 1;
            continue;
        };
        if !is_open {
            let omits_key = words[..index].ends_with(&["omit", "the", "key", "and", "pass"]);
            let is_elsewhere = words[..index].join(" ").ends_with(IN_THE_COPY);
            offers.push(Offer { words: Vec::new(), omits_key, is_elsewhere });
        }
        if let Some(offer) = offers.last_mut() {
            offer.words.push(flag);
        }
        index += length;
        is_open = !words[index - 1].ends_with(['.', ',', ';', ')']);
    }
    offers.retain(|it| !it.is_elsewhere);
    if message.contains("restore it without a key") {
        offers.push(Offer { omits_key: true, ..Offer::default() });
    }
    offers
}

/// A flag as one word, and the number of words that it has in the message.
fn flag(word: &str, next: Option<&str>) -> Option<(String, usize)> {
    let bare = |word: &str| word.trim_matches(['`', '(', ')', '.', ',', ';', ':']).to_owned();
    let name = bare(word);
    let is_switch = name.starts_with("--allow-")
        || name.starts_with("--") && name.contains('=')
        || [SKIP_LEASED, "--keep-revisions"].contains(&name.as_str());
    if is_switch {
        return Some((name, 1));
    }
    let value = bare(next.filter(|_| word.ends_with(&name))?);
    let is_number = value.starts_with(|it: char| it.is_ascii_digit());
    let fits = match name.as_str() {
        "--uid" => value.contains('-') && !value.starts_with('-') || value == "served",
        "--backup" => is_number,
        "--at" => is_number || value == "latest",
        "--bump-revision" => is_number || value == "auto",
        _ => false,
    };
    fits.then(|| (format!("{name}={value}"), 2))
}

impl Output {
    /// The error of a command that has failed without a result.
    pub fn refusal(&self) -> Option<String> {
        let has_result = self.command == "put-back" && !self.json.is_null();
        let is_remark = |line: &&str| line.starts_with("warning: ") || line.starts_with("note: ");
        let lines: Vec<_> = self.stderr.lines().filter(|it| !is_remark(it)).collect();
        let message = if lines.is_empty() { self.text("message").into() } else { lines.join(" ") };
        ((1..=3).contains(&self.code) && !has_result).then_some(message)
    }

    pub fn was_refused(&self) -> bool {
        !self.refusals.is_empty()
    }

    /// Whether an attempt was refused with a message that names this flag.
    pub fn was_told(&self, flag: &str) -> bool {
        self.refusals.iter().any(|it| it.contains(flag))
    }

    pub fn has_added(&self, flag: &str) -> bool {
        self.added.iter().any(|it| it.split('=').next() == Some(flag))
    }

    pub fn has_settled_a_doubt(&self) -> bool {
        self.is_redirected() || self.has_added("--strict")
    }

    /// Whether a refusal has made the user select the data again.
    pub fn is_redirected(&self) -> bool {
        SELECTORS.iter().any(|it| self.has_added(it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(message: &str) -> Vec<String> {
        offers(message).iter().map(|it| it.words.join(" ")).collect()
    }

    #[test]
    fn flags_belong_together_until_the_sentence_goes_on() {
        let message = "select it with --uid a-1 --backup 02-T --at latest. If you do want it, add \
                       --uid b-2 --backup 03-T together with --at latest, or pass `--strict=false`";
        let (earlier, later) =
            ("--uid=a-1 --backup=02-T --at=latest", "--uid=b-2 --backup=03-T --at=latest");
        assert_eq!(found(message), [earlier, later, LENIENT]);
        assert_eq!(found("pass --skip-leased or --skip-leased=false"), [SKIP_LEASED, WITH_LEASED]);
    }

    #[test]
    fn a_flag_without_its_value_is_no_offer() {
        assert!(
            found("--strict refuses this; select it with --backup. 3 keys need --at or --uid")
                .is_empty()
        );
    }

    #[test]
    fn flags_for_the_other_store_are_no_offer() {
        assert_eq!(
            found(&format!("they are {IN_THE_COPY} --uid a-1. Or add --uid b-2")),
            ["--uid=b-2"]
        );
    }

    /// Each command fails with the message until it has the flag.
    async fn letdown(message: &str, flag: &str) -> Option<Letdown> {
        let user =
            User { taste: Taste::SameData, expects_success: true, knows_of_other_cluster: false };
        let run = async |call: &Call| {
            let code = i32::from(!call.has(flag));
            Ok(Output { call: call.clone(), code, stderr: message.into(), ..Output::default() })
        };
        user.insist(&Call::sidecar("keys"), run).await.unwrap().1
    }

    #[tokio::test]
    async fn a_refusal_must_name_the_flag_that_ends_it() {
        assert_eq!(letdown("pass --allow-inexact", ALLOW_INEXACT).await, None);
        assert_eq!(letdown("it is damaged", "--none").await, None);
        assert_eq!(letdown("it is doubtful", LENIENT).await, Some(Letdown::Unnamed));
        assert_eq!(letdown("pass --allow-inexact", LENIENT).await, Some(Letdown::Repeated));
    }
}
