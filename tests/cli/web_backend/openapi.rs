//! Holds the OpenAPI file against the server that serves it.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};
use test_support::{
    process::Node,
    web_backend::{BACKEND_KEY, post},
};

use super::{game, start};

/// In an order in which their examples succeed.
const ROUTES: [&str; 4] = ["create", "reserve", "request", "end"];
const JSON: &str = "application/json";

#[tokio::test]
async fn server_follows_its_openapi_file() {
    let mut cluster = game(1, &["--adapter", "memory"]);
    start(&mut cluster).await;
    let api = Api { node: cluster.any(), file: cluster.any().http("/roomraft/openapi.json").await.unwrap() };
    let code = include_str!("../../../src/ops/mod.rs").lines().filter(|line| line.contains("post(backend::"));
    let served: BTreeSet<_> = code.filter_map(|line| line.split('"').nth(1)).collect();
    assert_eq!(served, members(&api.file["paths"]).keys().map(String::as_str).collect());
    assert_eq!(served.len(), ROUTES.len());

    let mut room_id = Value::Null;
    for route in ROUTES {
        let content = &api.operation(route)["requestBody"]["content"][JSON];
        let (mut body, schema) = (content["example"].clone(), api.resolve(&content["schema"]));
        api.check(schema, &body);
        if route != "create" {
            api.expect(route, BACKEND_KEY, None, &body, 404).await;
            body["roomId"] = room_id.clone();
        }
        for (field, wrong) in wrong_bodies(schema, &body) {
            let refusal = api.expect(route, BACKEND_KEY, None, &wrong, 400).await;
            assert!(refusal["error"].to_string().contains(&field), "{route} {wrong}: {refusal}");
        }
        api.expect(route, "wrong", None, &body, 401).await;
        api.expect(route, BACKEND_KEY, Some(&"k".repeat(256)), &body, 400).await;
        api.expect(route, BACKEND_KEY, Some("probe"), &body, 422).await;
        let answer = api.expect(route, BACKEND_KEY, Some(route), &body, 200).await;
        room_id = answer.get("roomId").cloned().unwrap_or(room_id);
    }
}

/// Breaks the schema in one field at a time.
fn wrong_bodies(schema: &Value, body: &Value) -> Vec<(String, Value)> {
    let mut wrong = Vec::new();
    for field in schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        let mut body = members(body).clone();
        body.remove(field);
        wrong.push((field.to_owned(), body.into()));
    }
    let typed = members(&schema["properties"]).iter().filter(|(_, field)| field["type"].is_string());
    let unknown = (schema["additionalProperties"] == false).then(|| "surplus".to_owned());
    for field in typed.map(|(name, _)| name.clone()).chain(unknown) {
        let mut body = body.clone();
        body[&field] = json!(-0.5);
        wrong.push((field, body));
    }
    wrong
}

fn members(object: &Value) -> &Map<String, Value> {
    object.as_object().expect("an object")
}

struct Api<'a> {
    node: &'a Node,
    file: Value,
}

impl Api<'_> {
    fn operation(&self, route: &str) -> &Value {
        &self.file["paths"][format!("/roomraft/{route}")]["post"]
    }

    fn resolve<'a>(&'a self, value: &'a Value) -> &'a Value {
        value["$ref"].as_str().map_or(value, |path| self.file.pointer(&path[1..]).expect("a component"))
    }

    async fn expect(&self, route: &str, token: &str, key: Option<&str>, body: &Value, status: u16) -> Value {
        let (found, answer) = post(&format!("http://{}/roomraft/{route}", self.node.ops), token, key, body).await;
        assert_eq!(found, status, "{route} {body}: {answer}");
        let response = self.resolve(&self.operation(route)["responses"][status.to_string()]);
        self.check(&response["content"][JSON]["schema"], &answer);
        answer
    }

    /// Stricter than JSON Schema: an object with `properties` may have no others.
    fn check(&self, schema: &Value, value: &Value) {
        let schema = self.resolve(schema);
        assert!(schema.is_object(), "{value} is not described");
        match (schema["type"].as_str(), value) {
            (Some("object"), Value::Object(fields)) => {
                let mut required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
                assert!(required.all(|name| fields.contains_key(name)), "{value} lacks a field of {schema}");
                for (name, field) in fields {
                    let described = schema.get("properties").map(|properties| &properties[name]);
                    self.check(described.or(schema.get("additionalProperties")).unwrap_or(&json!({})), field);
                }
            }
            (Some("array"), Value::Array(items)) => items.iter().for_each(|item| self.check(&schema["items"], item)),
            (None, _)
            | (Some("string"), Value::String(_))
            | (Some("boolean"), Value::Bool(_))
            | (Some("integer" | "number"), Value::Number(_)) => {}
            _ => panic!("{value} does not match {schema}"),
        }
    }
}
