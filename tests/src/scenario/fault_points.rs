//! A server that the programs of a test ask at their fault points whether to go on.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::localkube::layout::control_address;

/// Time limit of a question. A program asks as soon as it is connected.
const QUESTION: Duration = Duration::from_secs(5);

/// The answer at the armed fault point, the first time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// `die`: the program ends.
    Die,
    /// No answer: the program waits at the point.
    Wait,
}

/// The program that reached the armed fault point.
#[derive(Clone, Debug)]
pub struct Hit {
    /// The name of its pod.
    pub host: String,
    /// The name of the point.
    pub point: String,
}

/// Is asked at each point whether that is the armed one.
type Choice = Box<dyn FnMut(&str) -> bool + Send>;

#[derive(Default)]
struct State {
    armed: Option<(Choice, Answer)>,
    passed: BTreeSet<String>,
    /// The connection of the program that waits at the armed point.
    held: Option<TcpStream>,
}

/// The server. It ends when this is dropped.
pub struct FaultPoints {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
    hit: HitSender,
    task: JoinHandle<()>,
}

impl FaultPoints {
    /// Starts the server. All programs go on until [`FaultPoints::arm`].
    pub async fn listen() -> Result<Self> {
        let listener = TcpListener::bind((control_address(), 0)).await.context("opening a port")?;
        let address = listener.local_addr().context("opening a port")?;
        let state = Arc::new(Mutex::new(State::default()));
        let hit = Arc::new(watch::Sender::new(None));
        let task = tokio::spawn(serve(listener, Arc::clone(&state), Arc::clone(&hit)));
        Ok(Self { address, state, hit, task })
    }

    /// The value of `fault::VARIABLE` that makes programs ask this server.
    pub fn variable(&self) -> String {
        format!("tcp://{}", self.address)
    }

    /// From now on the first program at this point gets this answer.
    pub fn arm(&self, point: &str, answer: Answer) {
        let point = point.to_owned();
        self.arm_when(move |reached| reached == point, answer);
    }

    /// As [`FaultPoints::arm`], for the first point that `is_chosen` accepts.
    pub fn arm_when(&self, is_chosen: impl FnMut(&str) -> bool + Send + 'static, answer: Answer) {
        self.hit.send_replace(None);
        let armed: (Choice, _) = (Box::new(is_chosen), answer);
        *lock(&self.state) = State { armed: Some(armed), ..State::default() };
    }

    /// Lets all programs go on, including one that waits.
    pub fn disarm(&self) {
        *lock(&self.state) = State::default();
    }

    /// Waits until a program has reached the armed point.
    pub async fn hit(&self) -> Option<Hit> {
        self.hit.subscribe().wait_for(Option::is_some).await.ok()?.clone()
    }

    /// Closes the connection of the program that waits at the armed point, so that the program continues.
    pub fn release(&self) {
        lock(&self.state).held = None;
    }

    /// The points that were reached since [`FaultPoints::arm`], sorted.
    pub fn passed(&self) -> String {
        lock(&self.state).passed.iter().cloned().collect::<Vec<_>>().join(" ")
    }
}

impl Drop for FaultPoints {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

type HitSender = Arc<watch::Sender<Option<Hit>>>;

async fn serve(listener: TcpListener, state: Arc<Mutex<State>>, sender: HitSender) {
    while let Ok((stream, _)) = listener.accept().await {
        let answered = tokio::time::timeout(QUESTION, answer(stream, &state, &sender)).await;
        if let Ok(Some(stream)) = answered {
            lock(&state).held = Some(stream);
        }
    }
}

/// Answers one question. Returns the connection if the program has to wait.
async fn answer(
    mut stream: TcpStream,
    state: &Mutex<State>,
    sender: &HitSender,
) -> Option<TcpStream> {
    let mut line = String::new();
    BufReader::new(&mut stream).read_line(&mut line).await.ok()?;
    let mut words = line.split_whitespace();
    let (point, host) = (words.next()?, words.next().unwrap_or_default());
    let answer = decide(&mut lock(state), point);
    if answer.is_some() {
        sender.send_replace(Some(Hit { host: host.to_owned(), point: point.to_owned() }));
    }
    let word = match answer {
        Some(Answer::Wait) => return Some(stream),
        Some(Answer::Die) => "die\n",
        None => "go\n",
    };
    stream.write_all(word.as_bytes()).await.ok()?;
    None
}

fn decide(state: &mut State, point: &str) -> Option<Answer> {
    state.passed.insert(point.to_owned());
    let (_, answer) = state.armed.take_if(|(is_chosen, _)| is_chosen(point))?;
    Some(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_program_at_the_armed_point_is_hit() {
        let mut state = State::default();
        assert_eq!(decide(&mut state, "reserved"), None);
        state.armed = Some((Box::new(|point| point == "reserved"), Answer::Die));
        assert_eq!(decide(&mut state, "marked"), None);
        assert_eq!(decide(&mut state, "reserved"), Some(Answer::Die));
        assert_eq!(decide(&mut state, "reserved"), None);
        assert_eq!(state.passed.into_iter().collect::<Vec<_>>(), ["marked", "reserved"]);
    }
}
