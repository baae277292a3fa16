module(COLD checker keeper parts
       DEPS base wire wire/admin port core/store core/catalogue core/feed facet/health facet/names
            service/execute service/feed service/router service/cluster facet/parse facet/sql
            facet/route wire/json)
