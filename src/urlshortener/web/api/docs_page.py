"""Renders the OpenAPI document as an HTML page without scripts, which is served at /docs."""

import json
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any

from urlshortener.web import pages

_REF = "#/components/schemas/"


def render(document: Mapping[str, Any]) -> str:
    """Return the page as HTML."""
    schemas = document["components"]["schemas"]
    return pages.api_documentation(
        document["info"], document["tags"], list(_routes(document, schemas)), _schemas(schemas)
    )


def _routes(document: Mapping[str, Any], schemas: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            yield {
                "method": method.upper(),
                "path": path,
                "tag": operation["tags"][0],
                "anchor": operation["operationId"],
                "summary": operation["summary"],
                "description": operation.get("description", ""),
                "roles": operation["responses"].get("403", {}).get("description", ""),
                "parameters": [_parameter(parameter) for parameter in operation.get("parameters", [])],
                "body": _body(operation.get("requestBody"), schemas),
                "answers": [
                    _response(status, response, schemas) for status, response in operation["responses"].items()
                ],
            }


def _parameter(parameter: Mapping[str, Any]) -> dict[str, Any]:
    return {
        "name": parameter["name"],
        "place": parameter["in"],
        "required": parameter.get("required", False),
        "words": _with_values(parameter.get("description", ""), parameter["schema"]) + _limits(parameter["schema"]),
    }


def _limits(schema: Mapping[str, Any]) -> str:
    """Describe the range and the default of a number. Return an empty string if it has no range."""
    if not {"minimum", "maximum"} <= schema.keys():
        return ""
    default = f" Default: {schema['default']:,}." if "default" in schema else ""
    return f" From {schema['minimum']:,} to {schema['maximum']:,}.{default}"


def _with_values(text: str, schema: Mapping[str, Any]) -> str:
    """Append the allowed values to the description of a parameter or field, if its schema lists them."""
    values = [f"`{value}`" for part in schema.get("anyOf", [schema]) for value in part.get("enum", [])]
    return f"{text} One of {', '.join(values)}." if values else text


def _body(body: Mapping[str, Any] | None, schemas: Mapping[str, Any]) -> dict[str, Any] | None:
    if body is None:
        return None
    schema = body["content"]["application/json"]["schema"]
    examples = {"application/json": _pretty(_example(schema, schemas, is_request=True))}
    examples |= {name: content["example"] for name, content in body["content"].items() if "example" in content}
    return {"schema": _name(schema), "examples": examples}


def _response(status: str, response: Mapping[str, Any], schemas: Mapping[str, Any]) -> dict[str, Any]:
    schema: Mapping[str, Any] = next((content["schema"] for content in response.get("content", {}).values()), {})
    has_example = schema and status.startswith("2") and schema.get("format") != "binary"
    return {
        "status": status,
        "words": response["description"],
        "schema": _name(schema),
        "example": _pretty(_example(schema, schemas)) if has_example else "",
    }


def _schemas(schemas: Mapping[str, Any]) -> dict[str, Any]:
    return {
        name: {
            "description": schema.get("description", ""),
            "fields": [
                {
                    "name": field,
                    "kind": _type(described),
                    "required": field in schema.get("required", []),
                    "words": _with_values(described.get("description", ""), described),
                }
                for field, described in schema["properties"].items()
            ],
        }
        for name, schema in schemas.items()
    }


def _example(schema: Mapping[str, Any], schemas: Mapping[str, Any], *, is_request: bool = False) -> Any:
    """Return the example of a schema. If it has none, build one from the examples of its parts.

    A request example includes only the required fields and those with an example, because some fields are mutually
    exclusive. Examples show a success, so they have no `problem`.
    """
    example_of = partial(_example, schemas=schemas, is_request=is_request)
    schema = schemas.get(_name(schema), schema)
    if "example" in schema:
        return schema["example"]
    if "examples" in schema:
        return schema["examples"][0]
    if "enum" in schema:
        return schema["enum"][0]
    if "anyOf" in schema:
        return example_of(schema["anyOf"][0])
    if "properties" in schema:
        return {
            name: example_of(part)
            for name, part in schema["properties"].items()
            if name != "problem" and (not is_request or "examples" in part or name in schema.get("required", []))
        }
    return [example_of(schema["items"])] if "items" in schema else _EXAMPLES.get(_type(schema))


_EXAMPLES = {"date-time": "2030-01-31T12:00:00Z", "string": "text", "integer": 12, "boolean": True}


def _type(schema: Mapping[str, Any]) -> str:
    if "anyOf" in schema:
        return " or ".join(_type(part) for part in schema["anyOf"])
    if "$ref" in schema:
        return _name(schema)
    if schema.get("type") == "array":
        return f"list of {_type(schema['items'])}"
    return str(schema.get("format") or schema.get("type", "anything"))


def _name(schema: Mapping[str, Any]) -> str:
    return str(schema.get("$ref", "")).removeprefix(_REF)


def _pretty(value: object) -> str:
    return json.dumps(value, indent=2, ensure_ascii=False)
