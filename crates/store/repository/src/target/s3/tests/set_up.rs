//! How new settings are corrected. Tests with the names of providers send no request.

use super::*;

#[test]
fn the_region_is_learnt_and_the_bucket_leaves_the_end_of_the_endpoint() {
    let body = "<Error><Code>AuthorizationHeaderMalformed</Code><Region>home</Region></Error>";
    let region = || answer("400 No", body);
    let no_key = error("404 No", "NoSuchKey");
    let (url, heads) = listen(vec![region(), no_key, region(), page("a", None)]);
    let mut expected = access(&url);
    expected.region = Some("home".into());
    assert_eq!(locate("b", &access(&format!("{url}/b/"))), Ok(expected));
    let last = heads.try_iter().last().unwrap();
    assert!(last.starts_with("GET /b?") && last.contains("/home/s3/"));
}

#[test]
fn settings_that_work_stay_as_they_are() {
    let given = access(&format!("{}/b", listen(vec![page("a", None)]).0));
    assert_eq!(locate("b", &given), Ok(given));
}

#[test]
fn a_host_that_begins_with_the_bucket_has_two_readings() {
    let url = |access: &S3Access| Address::new("b", access).unwrap().url;
    let mut given = access("b.s3.test");
    let address = Address::new("b", &given).unwrap();
    let (first, second) = address.readings(&given);
    assert_eq!(url(&first), "https://b.s3.test/b");
    assert_eq!(url(&second.unwrap()), "https://b.s3.test");
    given.address_style = Some(AddressStyle::Virtual);
    assert_eq!(url(&address.readings(&given).0), "https://b.s3.test");
}

#[test]
fn a_refusal_changes_the_style_or_the_region_and_names_no_host() {
    let corrected = |mut access: S3Access, region: Option<&str>, body: &str| {
        let failure = Failure::of_answer(403, region, body, &[]);
        let address = Address::new("b", &access).unwrap();
        address.correct(&mut access, &failure);
        Address::new("b", &access).unwrap().url
    };
    let mut aws = access("");
    (aws.endpoint, aws.region) = (None, Some("us-east-1".into()));
    let aws = checked("b", aws).unwrap();
    let moved = corrected(aws.clone(), Some("eu-west-1"), "");
    assert_eq!(moved, "https://s3.eu-west-1.amazonaws.com/b");
    let unmoved = corrected(aws, Some("other.test/"), "");
    assert_eq!(unmoved, "https://s3.us-east-1.amazonaws.com/b");
    let own = || access("s3.test");
    assert_eq!(corrected(own(), Some("eu-west-1"), ""), "https://s3.test/b");
    let style = "<Code>VirtualHostDomainRequired</Code>";
    assert_eq!(corrected(own(), None, style), "https://b.s3.test");
}
