#![allow(clippy::unwrap_used)]
use super::*;
use hickory_proto::rr::rdata::A;
use std::sync::atomic::{AtomicUsize, Ordering};

fn name() -> Name {
    Name::from_ascii("www.example.com.").unwrap()
}

async fn ask(forwarder: &Forwarder) -> Result<Answer, ForwardError> {
    forwarder.resolve(&name(), RecordType::A).await
}

/// An upstream server on a port of its own that answers with what `make` makes of each question,
/// and counts them.
async fn upstream(
    make: impl Fn(&Message) -> Vec<Message> + Send + 'static,
) -> (SocketAddr, Arc<AtomicUsize>) {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let count = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&count);
    tokio::spawn(async move {
        let mut buffer = [0; 2_048];
        while let Ok((length, peer)) = socket.recv_from(&mut buffer).await {
            counter.fetch_add(1, Ordering::Relaxed);
            let question = Message::from_vec(&buffer[..length]).unwrap();
            for answer in make(&question) {
                socket
                    .send_to(&answer.to_vec().unwrap(), peer)
                    .await
                    .unwrap();
            }
        }
    });
    (address, count)
}

fn reply(question: &Message, ttl: u32) -> Message {
    let mut message = Message::new(question.metadata.id, MessageType::Response, OpCode::Query);
    message.add_query(question.queries[0].clone());
    let owner = question.queries[0].name().clone();
    message.add_answer(Record::from_rdata(
        owner,
        ttl,
        RData::A(A::new(192, 0, 2, 7)),
    ));
    message
}

#[tokio::test]
async fn an_answer_is_remembered_and_grows_old() {
    let (server, count) = upstream(|question| vec![reply(question, 300)]).await;
    let forwarder = Forwarder::new(vec![server]);
    let first = ask(&forwarder).await.unwrap();
    assert_eq!(first.answers[0].data, RData::A(A::new(192, 0, 2, 7)));
    let upper = Name::from_ascii("WWW.example.COM.").unwrap();
    let again = forwarder.resolve(&upper, RecordType::A).await.unwrap();
    assert!(again.answers[0].ttl <= 300);
    assert_eq!(count.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn an_answer_of_no_lifetime_is_not_remembered() {
    let (server, count) = upstream(|question| vec![reply(question, 0)]).await;
    let forwarder = Forwarder::new(vec![server]);
    for _ in 0..2 {
        ask(&forwarder).await.unwrap();
    }
    assert_eq!(count.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn a_forged_answer_is_passed_over_for_the_true_one() {
    let (server, _) = upstream(|question| {
        let mut wrong_id = reply(question, 60);
        wrong_id.metadata.id = question.metadata.id.wrapping_add(1);
        let mut wrong_name =
            Message::new(question.metadata.id, MessageType::Response, OpCode::Query);
        wrong_name.add_query(Query::query(
            Name::from_ascii("evil.example.").unwrap(),
            RecordType::A,
        ));
        let mut truth = reply(question, 60);
        truth.answers[0].data = RData::A(A::new(192, 0, 2, 9));
        vec![wrong_id, wrong_name, truth]
    })
    .await;
    let answer = ask(&Forwarder::new(vec![server])).await.unwrap();
    assert_eq!(answer.answers[0].data, RData::A(A::new(192, 0, 2, 9)));
}

#[tokio::test]
async fn the_second_server_is_asked_when_the_first_is_not_there() {
    let closed = UdpSocket::bind("127.0.0.1:0")
        .await
        .unwrap()
        .local_addr()
        .unwrap();
    let (server, _) = upstream(|question| vec![reply(question, 60)]).await;
    ask(&Forwarder::new(vec![closed, server])).await.unwrap();
}

#[tokio::test]
async fn without_a_server_a_question_fails_at_once() {
    let (forwarder, name) = (Forwarder::new(Vec::new()), name());
    let answer = timeout(Duration::ZERO, forwarder.resolve(&name, RecordType::A)).await;
    let error = answer.expect("it waits for nothing").unwrap_err();
    assert!(matches!(error, ForwardError::NoUpstream), "{error}");
}

#[tokio::test]
async fn too_many_questions_fail_at_once() {
    let (server, _) = upstream(|_| Vec::new()).await;
    let forwarder = Forwarder::new(vec![server]);
    let _all = forwarder
        .permits
        .acquire_many(u32::try_from(FORWARDS_COUNT).unwrap())
        .await
        .unwrap();
    let error = ask(&forwarder).await.unwrap_err();
    assert!(matches!(error, ForwardError::Busy { .. }), "{error}");
}

#[tokio::test]
async fn the_memory_is_bounded_and_forgets_the_oldest() {
    let mut memory = Memory::default();
    let owner = |index: usize| Name::from_ascii(format!("n{index}.example.")).unwrap();
    let key = |index| (LowerName::new(&owner(index)), RecordType::A);
    for index in 0..CACHE_COUNT + 10 {
        let record = Record::from_rdata(owner(index), 60, RData::A(A::new(192, 0, 2, 7)));
        let answer = Answer {
            code: ResponseCode::NoError,
            answers: vec![record],
            authorities: vec![],
            additionals: vec![],
        };
        memory.remember(key(index), &answer);
    }
    assert_eq!(memory.answers.len(), CACHE_COUNT);
    assert!(memory.recall(&key(3)).is_none());
    assert!(memory.recall(&key(CACHE_COUNT)).is_some());
}

#[test]
fn a_server_does_not_ask_itself() {
    let own = "10.96.0.10".parse().unwrap();
    let upstreams = Forwarder::upstreams_of(&[own, "192.0.2.53".parse().unwrap()], own);
    assert_eq!(upstreams, ["192.0.2.53:53".parse().unwrap()]);
}

#[derive(Debug)]
struct Changing(Mutex<Vec<SocketAddr>>);

impl Upstreams for Changing {
    fn upstreams(&self) -> Vec<SocketAddr> {
        self.0.lock().clone()
    }
}

#[tokio::test]
async fn other_servers_are_asked_as_soon_as_the_node_has_them() {
    let (first, _) = upstream(|question| vec![reply(question, 300)]).await;
    let (second, count) = upstream(|question| vec![reply(question, 300)]).await;
    let source = Arc::new(Changing(Mutex::new(Vec::new())));
    let forwarder = Forwarder::following(source.clone());
    let error = ask(&forwarder).await.unwrap_err();
    assert!(matches!(error, ForwardError::NoUpstream), "{error}");
    for servers in [vec![first], vec![second]] {
        *source.0.lock() = servers;
        ask(&forwarder).await.unwrap();
    }
    assert_eq!(count.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn silent_servers_are_left_out_until_they_answer_again() {
    let awake = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let questions = Arc::new(AtomicUsize::new(0));
    let mut servers = Vec::new();
    for _ in 0..2 {
        let (awake, questions) = (Arc::clone(&awake), Arc::clone(&questions));
        let sleeper = upstream(move |question| {
            let is_real = !question.queries[0].name().is_root();
            questions.fetch_add(is_real.into(), Ordering::Relaxed);
            let answer = awake.load(Ordering::Relaxed).then(|| reply(question, 0));
            answer.into_iter().collect()
        });
        servers.push(sleeper.await.0);
    }
    servers.push(upstream(|question| vec![reply(question, 0)]).await.0);
    let forwarder = Forwarder::new(servers);
    for _ in 0..5 {
        ask(&forwarder).await.unwrap();
        assert_eq!(questions.load(Ordering::Relaxed), 2);
    }
    awake.store(true, Ordering::Relaxed);
    let returns = async {
        while questions.load(Ordering::Relaxed) == 2 {
            ask(&forwarder).await.unwrap();
        }
    };
    timeout(Duration::from_secs(60), returns).await.unwrap();
}
